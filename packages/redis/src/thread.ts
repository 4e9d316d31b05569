/** The parts that an I/O thread uses. They do not load the other commands. */
export { RespThread, type RespThreadCounts } from './connection/thread-client.js';
export type { MainConnection, PlainState, RelayEvents } from './node/thread.js';
