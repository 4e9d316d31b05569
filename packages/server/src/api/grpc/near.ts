import type { Logger } from '@dcache/base';
import type { StreamCall } from '@dcache/grpc';
import {
  type cacheServiceV1,
  DcacheError,
  fromV1NearRequest,
  type GrpcMethod,
  type Limits,
  v1GetNearResponse,
  v1Keys,
  v1NearResponse,
} from '@dcache/protocol';
import type { NearCache } from '../../near/near-cache.js';
import type { NearCaches } from '../../near/near-caches.js';
import { toServiceError, type UnaryHandler } from './unary.js';

type GetNear =
  (typeof cacheServiceV1)['getNear'] extends GrpcMethod<infer Request, infer Response>
    ? UnaryHandler<Request, Response>
    : never;

/** Maximum number of unread messages. The near cache of a client that exceeds it is closed. */
const maxUnread = 1_000;

/** Returns the handler for `dcache.v1.Cache/Near`, the stream that carries a near cache's leases and invalidations. */
export function nearCall(near: NearCaches | undefined, logger: Logger): (call: StreamCall) => void {
  return (call) => {
    const end = (thrown: unknown): void => void call.emit('error', toServiceError(thrown, logger));
    if (!near) {
      end(unsupportedError());
      return;
    }
    let cache: NearCache;
    try {
      cache = near.open({
        send: (message) => {
          call.write(v1NearResponse(message));
          if (call.writableLength > maxUnread)
            near.close(
              cache,
              new DcacheError('busy', `the client is reading too slowly: ${maxUnread} messages are unread`),
            );
        },
        end,
      });
    } catch (error) {
      end(error);
      return;
    }
    call.on('data', (request) => {
      try {
        cache.receive(fromV1NearRequest(request));
      } catch (error) {
        near.close(cache);
        end(error);
      }
    });
    call.on('end', () => {
      near.close(cache);
      call.end();
    });
    call.on('cancelled', () => near.close(cache));
  };
}

/** Returns the handler for `dcache.v1.Cache/GetNear`, a read whose result the client may cache. */
export function nearReads(
  near: NearCaches | undefined,
  limits: Limits,
  nowMs: () => number,
): { readonly getNear: GetNear } {
  return {
    getNear: async ({ key, cache }, { deadlineMs, admit }) => {
      if (!near) throw unsupportedError();
      v1Keys([key], limits);
      const { found, keep } = await near.read(Number(cache), key, { deadlineMs, admit });
      return v1GetNearResponse(found, nowMs(), keep);
    },
  };
}

function unsupportedError(): DcacheError {
  return new DcacheError('unsupported', 'this server does not support near caches with lease consistency');
}
