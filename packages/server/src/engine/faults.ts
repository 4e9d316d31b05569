import { DcacheError } from '@dcache/protocol/commands';
import { MissingReplicasError } from './wire/client.js';
import { EngineError, EngineLostError } from './wire/reply.js';

/** Describes how an engine error affects a request. */
export interface Fault {
  /** True if a retry is safe and may succeed. It is safe for a read, and for a write that definitely did not run. */
  readonly isTransient: boolean;
  /** The error to return to the client if the request is not retried. */
  readonly error: DcacheError;
}

/** Transient errors from an engine that is starting, failing over, moving keys or missing its replicas. */
const transientPattern = /^(LOADING|CLUSTERDOWN|MASTERDOWN|READONLY|TRYAGAIN|NOREPLICAS|MOVED|ASK)\b/;

/** Classifies an error reply from the engine, or a connection failure. */
export function classifyError(thrown: unknown, isRead: boolean): Fault {
  if (thrown instanceof DcacheError) return { isTransient: false, error: thrown };
  const cause = thrown instanceof Error ? thrown : new Error(String(thrown));
  const fault = (isTransient: boolean, code: ConstructorParameters<typeof DcacheError>[0], text: string): Fault => ({
    isTransient,
    error: new DcacheError(code, text, { cause }),
  });
  if (cause instanceof MissingReplicasError) return fault(false, 'unknown-outcome', cause.message);
  if (!(cause instanceof EngineError)) {
    const wasSent = !(cause instanceof EngineLostError) || cause.wasSent;
    if (isRead || !wasSent) return fault(true, 'no-leader', `the engine cannot be reached: ${cause.message}`);
    return fault(false, 'unknown-outcome', `the connection to the engine failed during the write (${cause.message})`);
  }
  const message = errorOfScript(cause.message);
  const code = /^\w+/.exec(message)?.[0];
  if (transientPattern.test(message))
    return fault(true, 'no-leader', `the engine is temporarily unavailable: ${message}`);
  switch (code) {
    case 'OOM':
      return fault(false, 'full', `the engine is full: ${message}`);
    case 'MISCONF':
      return fault(false, 'disk-full', `the engine is rejecting writes: ${message}`);
    case 'BUSY':
      return fault(false, 'busy', `the engine is busy with a script: ${message}`);
    case 'CROSSSLOT':
      return fault(
        false,
        'unsupported',
        'cannot write these keys atomically, because they are on several shards of the engine; give them a common {hash tag}, or write them separately',
      );
    case 'WRONGTYPE':
      return fault(false, 'bad-argument', `the engine rejected the request: ${message}`);
    default:
      return fault(false, 'internal', `the engine rejected the request: ${message}`);
  }
}

/** Extracts the failed command's error from a script error, dropping the script location. */
function errorOfScript(message: string): string {
  // Before Redis 7, the command's error comes last.
  const [, inner] = /^ERR Error running script .*?: -?([A-Z]{2,} .*)$/s.exec(message) ?? [];
  return (inner ?? message).replace(/ script: (?:[0-9a-f]{40}\b|on @).*$/s, '');
}
