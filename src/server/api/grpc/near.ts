import type { Logger } from '#base';
import type { StreamCall } from '#grpc';
import {
  type cacheServiceV1,
  DcacheError,
  fromV1NearRequest,
  type GrpcMethod,
  type Limits,
  v1GetNearResponse,
  v1Keys,
  v1NearResponse,
} from '#protocol';
import type { NearCache } from '../../replica/near/near-cache.ts';
import type { NearCaches } from '../../replica/near/near-caches.ts';
import { toServiceError, type UnaryHandler } from './unary.ts';

type GetNear =
  (typeof cacheServiceV1)['getNear'] extends GrpcMethod<infer Request, infer Response>
    ? UnaryHandler<Request, Response>
    : never;

/** Maximum number of unread messages. The near cache of a client that exceeds it is closed. */
const maxUnreadMessages = 1_000;

/** Returns the handler for `dcache.v1.Cache/Near`, the stream that carries a near cache's leases and invalidations. */
export function nearCall(near: NearCaches | undefined, logger: Logger): (call: StreamCall) => void {
  return (call) => {
    const fail = (thrown: unknown): void => void call.emit('error', toServiceError(thrown, logger));
    if (!near) {
      fail(unsupportedError());
      return;
    }
    let cache: NearCache;
    try {
      cache = near.open({
        send: (message) => {
          call.write(v1NearResponse(message));
          if (call.writableLength > maxUnreadMessages)
            near.close(
              cache,
              new DcacheError('busy', `the client is reading too slowly: ${maxUnreadMessages} messages are unread`),
            );
        },
        end: fail,
      });
    } catch (error) {
      fail(error);
      return;
    }
    call.on('data', (request) => {
      try {
        cache.receive(fromV1NearRequest(request));
      } catch (error) {
        near.close(cache);
        fail(error);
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
    getNear: async ({ key, cache: cacheId }, { deadlineMs, admit }) => {
      if (!near) throw unsupportedError();
      // Throws if the key is invalid.
      v1Keys([key], limits);
      const { found, keep: mayCache } = await near.read(Number(cacheId), key, { deadlineMs, admit });
      return v1GetNearResponse(found, nowMs(), mayCache);
    },
  };
}

function unsupportedError(): DcacheError {
  return new DcacheError('unsupported', 'this server does not support near caches with lease consistency');
}
