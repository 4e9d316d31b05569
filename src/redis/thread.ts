/** The entry point for I/O threads and application threads. It loads only the commands that those threads can run. */
export { type ApplicationRead, applicationReads } from './connection/application-reads.ts';
export { RespThread, type RespThreadCounts } from './connection/thread-client.ts';
export type { MainConnection, PlainState, RelayEvents } from './node/thread.ts';
export { FunctionLibraries } from './shared/function-libraries.ts';
