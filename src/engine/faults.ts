import { DcacheError } from '#protocol/commands';
import { MissingReplicasError } from './wire/client.ts';
import { EngineError, EngineLostError } from './wire/reply.ts';
import { ScriptError } from './wire/script-error.ts';

/** Describes how an engine error affects a request. */
export interface Fault {
  /** True if a retry is safe and may succeed. It is safe for a read, and for a write that definitely did not run. */
  readonly isTransient: boolean;
  /** The error to return to the client if the request is not retried. */
  readonly error: DcacheError;
}

/** Transient errors from an engine that is starting, failing over, moving keys or missing its replicas. */
const transientPattern = /^(LOADING|CLUSTERDOWN|MASTERDOWN|READONLY|TRYAGAIN|NOREPLICAS|MOVED|ASK|UNBLOCKED force)\b/;

/** Classifies an error reply from the engine, or a connection failure. */
export function classifyError(thrown: unknown, isRead: boolean): Fault {
  if (thrown instanceof DcacheError) return { isTransient: false, error: thrown };
  const cause = thrown instanceof Error ? thrown : new Error(String(thrown));
  const permanent = (code: DcacheError['code'], text: string): Fault => ({
    isTransient: false,
    error: new DcacheError(code, text, { cause }),
  });
  const transient = (code: DcacheError['code'], text: string): Fault => ({
    isTransient: true,
    error: new DcacheError(code, text, { cause }),
  });
  if (cause instanceof MissingReplicasError) return permanent('unknown-outcome', cause.message);
  if (!(cause instanceof EngineError)) {
    const wasSent = !(cause instanceof EngineLostError) || cause.wasSent;
    if (isRead || !wasSent) return transient('no-leader', `the engine cannot be reached: ${cause.message}`);
    return permanent('unknown-outcome', `the connection to the engine failed during the write (${cause.message})`);
  }
  const message = errorOfScript(cause.message);
  const engineCode = /^\w+/.exec(message)?.[0];
  if (transientPattern.test(message) && !(cause instanceof ScriptError))
    return transient('no-leader', `the engine is temporarily unavailable: ${message}`);
  switch (engineCode) {
    case 'OOM':
      return permanent('full', `the engine is full: ${message}`);
    case 'MISCONF':
      return permanent('disk-full', `the engine is rejecting writes: ${message}`);
    case 'BUSY':
      return permanent('busy', `the engine is busy with a script: ${message}`);
    case 'CROSSSLOT':
      return permanent(
        'unsupported',
        'cannot write these keys atomically, because they are on several shards of the engine; give them a common {hash tag}, or write them separately',
      );
    case 'WRONGTYPE':
      return permanent('wrong-type', message.slice('WRONGTYPE '.length));
    default:
      return permanent('internal', `the engine rejected the request: ${message}`);
  }
}

/** Whether a classified error was caused by the engine's error reply with this code. */
export function hasEngineCode(error: unknown, code: string): boolean {
  const { cause } = error as Error;
  return cause instanceof EngineError && cause.message.startsWith(code);
}

/** Whether the engine has rejected a command as invalid or forbidden, without looking at any data. */
export function isInvalidCommand({ cause }: DcacheError): boolean {
  return (
    cause instanceof EngineError &&
    !(cause instanceof ScriptError) &&
    /^(ERR (unknown (sub)?command|wrong number of arguments)|NOPERM|CROSSSLOT)\b/.test(cause.message)
  );
}

/** Extracts the failed command's error from a script error, dropping the script location. */
function errorOfScript(message: string): string {
  // Before Redis 7, the command's error comes last.
  const [, inner] = /^ERR Error running script .*?: -?([A-Z]{2,} .*)$/s.exec(message) ?? [];
  return (inner ?? message).replace(/ script: (?:[0-9a-f]{40}\b|on @).*$/s, '');
}
