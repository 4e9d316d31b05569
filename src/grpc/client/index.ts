/**
 * A gRPC client on the HTTP/2 core of this package. It has its own entry point, so that it loads without the server.
 *
 * ```ts
 * import { connect } from 'node:net';
 * import { ClientSession, requestHeaders, unaryCall } from '#grpc/client';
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

export { CallMetadata } from '../metadata.ts';
export { Status } from '../status.ts';
export { CallError, type CallFailure } from './call-error.ts';
export {
  type CallSetup,
  type ClientMethod,
  clientStreamCall,
  duplexCall,
  serverStreamCall,
  unaryCall,
} from './call-kinds.ts';
export type { CallLimits } from './client-call.ts';
export { PingInterval } from './client-keepalive.ts';
export { ClientSession, type ClientSessionOptions } from './client-session.ts';
export { type RequestHeaders, requestHeaders } from './request-headers.ts';
