/** The entry point for I/O threads and application threads. It loads only the commands that those threads can run. */
export { type ApplicationRead, applicationReads } from './connection/application-reads.js';
export { RespThread, type RespThreadCounts } from './connection/thread-client.js';
export type { MainConnection, PlainState, RelayEvents } from './node/thread.js';
export { FunctionLibraries } from './shared/function-libraries.js';
