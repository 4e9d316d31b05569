/**
 * Serves several protocols on one TCP port. Detects the protocol of a connection from its first bytes.
 *
 * ```ts
 * import { createServer } from 'node:http';
 * import { http1, Mux } from '#mux';
 *
 * const web = createServer((_, response) => response.end('hello\n'));
 * const accept = (socket) => {
 *   web.emit('connection', socket);
 *   socket.resume();
 * };
 * const mux = new Mux({ routes: [{ name: 'http', matcher: http1, accept }] });
 * await mux.listen('127.0.0.1', 8080);
 * ```
 *
 * Read next: `matchers.ts` (pure functions that detect protocols), then `mux.ts`.
 */
export { MuxError, type MuxErrorCode } from './errors.ts';
export { firstByte, http1, http2, type Match, type Matcher, preface, resp, tls } from './matchers.ts';
export { Mux, type MuxOptions, type MuxStats, type Route, type SharedCount } from './mux.ts';
export { shareReadBuffer } from './shared-reads.ts';
