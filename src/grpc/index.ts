/**
 * A gRPC server with its own HTTP/2 implementation, optimized for many small calls. A call needs no Node.js HTTP/2
 * stream or header object, and does not pass through native code. Services and handlers have the same types as in
 * `@grpc/grpc-js`, so generated code, `grpc-health-check` and `@grpc/reflection` work with it.
 *
 * ```ts
 * import { createServer } from 'node:net';
 * import { GrpcServer } from '#grpc';
 *
 * const grpc = new GrpcServer();
 * grpc.addService(greeterService, {
 *   sayHello: (call, answer) => answer(null, { message: `Hello ${call.request.name}` }),
 * });
 * createServer({ noDelay: true }, (socket) => grpc.accept(socket)).listen(50051, '127.0.0.1');
 * ```
 *
 * Reading order: `server.ts`, `session.ts` (one connection), `active-call.ts` (one call), `core/connection.ts` and
 * `core/endpoint.ts` (HTTP/2 without sockets), `core/header-decoder.ts` (HPACK). The client is in `client/index.ts`.
 */

export { SocketWriter } from '#base';
export { StreamCall, UnaryCall } from './call.ts';
export { Connection } from './core/connection.ts';
export { type ConnectionEvents, type ConnectionLimits, defaultConnectionLimits } from './core/connection-events.ts';
export { type HeaderList, tooLong } from './core/header-decoder.ts';
export { ErrorCode, Http2Error } from './core/http2-error.ts';
export { Stream } from './core/stream.ts';
export { CallMetadata } from './metadata.ts';
export type { Method } from './method.ts';
export { RelayedCall, type RelayedCallOrigin } from './relayed-call.ts';
export { ResponsePostponed } from './response-budget.ts';
export { GrpcServer, type GrpcServerOptions } from './server.ts';
export type { Answer, Handler, Implementation, OtherHandler, Service } from './service.ts';
export type { Authorize, OnFailure } from './session.ts';
export { type Fault, Status, type StatusError } from './status.ts';
