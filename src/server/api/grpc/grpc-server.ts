import { type GrpcServer, type GrpcServerOptions, Status } from '#grpc';
import { cacheServiceV1, keepByteOrderMarks } from '#protocol';
import { valueLimitName } from '#protocol/commands';
import type { ApiOptions } from '../api-options.ts';
import { withErrorTrailers } from './failure.ts';
import { GuardedGrpcServer } from './guard.ts';
import { isReadOnlyCall } from './permissions.ts';

/** Maximum number of concurrent calls on one connection. The client queues any additional calls. */
export const maxCalls = 1_000;

/** Creates the gRPC server for client calls, in the main thread or an I/O thread. */
export function createGrpcServer(
  api: Pick<ApiOptions, 'minDismissedAgeMs' | 'limits' | 'resources' | 'authorize' | 'hold' | 'metrics'>,
  options: Pick<GrpcServerOptions, 'logger' | 'clock' | 'otherwise'>,
): GrpcServer {
  keepByteOrderMarks();
  const { limits, resources, metrics, minDismissedAgeMs } = api;
  return new GuardedGrpcServer(api, {
    // Leave room for the key and framing, so that a slightly oversized value gets dcache's own error.
    maxMessageBytes: limits.maxValueBytes + limits.maxKeyBytes + 65_536,
    maxCalls,
    ...(resources ? { requests: resources.requests, answers: resources.responses } : {}),
    onFailure: (error, path) => {
      // Warn about an oversized value, but not about an oversized batch, which the client splits and sends again.
      if (error.fault === 'too-large' && path !== cacheServiceV1.batch.path)
        metrics?.noteLargeValue('grpc', `${error.details}${valueLimitName()}`);
      return withErrorTrailers(error, path);
    },
    shouldDismiss: ({ code }, ageMs) =>
      (code === Status.unavailable || code === Status.deadlineExceeded) &&
      ageMs > (minDismissedAgeMs?.() ?? Number.POSITIVE_INFINITY),
    isRepeatable: isReadOnlyCall,
    ...options,
  });
}
