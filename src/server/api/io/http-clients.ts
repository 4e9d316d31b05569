import type { Socket } from 'node:net';
import { isInternalPath } from '#protocol/commands';
import type { HttpFastPath } from '../http/fast-path.ts';
import { createFastPath } from '../http/plain-path.ts';
import { HttpService } from '../http/service.ts';
import type { ThreadContext } from './thread-context.ts';

export interface HttpClientsOptions extends ThreadContext {
  readonly idleMs: number;
  readonly checkHost: ((host: string | undefined) => void) | undefined;
  /** Hands the connection over to the main thread permanently. */
  readonly transferSocket: (socket: Socket) => void;
}

/**
 * Serves HTTP/1.1 in an I/O thread, using the same parser and service as the main thread. A connection moves to the
 * main thread if a request needs `node:http` or does not address a single key.
 */
export function createThreadHttpServer(options: HttpClientsOptions): HttpFastPath {
  const { cache, state } = options;
  const parts = {
    ...options,
    handler: cache,
    nowMs: () => state.nowMs,
    // Never called, because `shouldServe` excludes these requests.
    pages: { page: mainThreadOnly },
    watches: { open: mainThreadOnly, leave: () => {} },
    internal: mainThreadOnly,
  };
  return createFastPath(new HttpService(parts), {
    ...parts,
    views: (level) => cache.views(level),
    shouldServe: ({ target }) => !isInternalPath(target),
  });
}

function mainThreadOnly(): never {
  throw new Error('this request must run on the main thread');
}
