import type { Logger } from '@dcache/base';
import type { StreamCall } from '@dcache/grpc';
import { type HoldToken, isReadOnlyCall, revokedError } from '../access.js';
import { toServiceError } from './unary.js';

/** The handler of a streaming method. `callback` receives the response if it is a single message. */
// biome-ignore lint/suspicious/noExplicitAny: handlers of all methods, whose types have nothing in common.
type Handler = (call: any, callback?: any) => void;

/** Ends the calls of a streaming method when their token is revoked. */
export function revocable<Method extends Handler>(
  path: string,
  handler: Method,
  hold: HoldToken | undefined,
  logger: Logger,
): Method {
  if (!hold) return handler;
  const access = isReadOnlyCall(path) ? 'read' : 'write';
  const wrapped: Handler = (call: StreamCall, callback) => {
    const release = hold(call.metadata.get('authorization')[0]?.toString(), access, () => {
      call.finish(toServiceError(revokedError(), logger));
      call.cancel();
    });
    for (const event of ['finish', 'error', 'cancelled']) call.once(event, release);
    handler(call, callback);
  };
  return wrapped as Method;
}
