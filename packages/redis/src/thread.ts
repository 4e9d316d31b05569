/** The parts that an I/O thread or the thread of an application uses. They do not load the other commands. */
export { type ApplicationRead, applicationReads } from './connection/application-reads.js';
export { RespThread, type RespThreadCounts } from './connection/thread-client.js';
export type { MainConnection, PlainState, RelayEvents } from './node/thread.js';
export { FunctionLibraries } from './shared/function-libraries.js';
