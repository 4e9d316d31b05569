/**
 * A gRPC client on the HTTP/2 core of this package. It has its own entry point, so that it loads without the server.
 *
 * ```ts
 * import { connect } from 'node:net';
 * import { ClientSession, requestHeaders, unaryCall } from '@dcache/grpc/client';
 *
 * const session = new ClientSession(connect({ port: 50051, noDelay: true }));
 * const method = greeterService.sayHello;
 * const headers = requestHeaders('localhost:50051', false)(method.path);
 * console.log(await unaryCall({ session, method, headers }, { name: 'world' }));
 * ```
 *
 * Reading order: `call-kinds.ts`, `client-session.ts` (one connection), `client-call.ts` (one call),
 * `../core/client-connection.ts` (HTTP/2 without sockets).
 */

export { CallMetadata } from '../metadata.js';
export { Status } from '../status.js';
export { CallError, type CallFailure } from './call-error.js';
export {
  type CallSetup,
  type ClientMethod,
  clientStreamCall,
  duplexCall,
  serverStreamCall,
  unaryCall,
} from './call-kinds.js';
export type { CallLimits } from './client-call.js';
export { PingInterval } from './client-keepalive.js';
export { ClientSession, type ClientSessionOptions } from './client-session.js';
export { type RequestHeaders, requestHeaders } from './request-headers.js';
