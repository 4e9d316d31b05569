import { ClientError } from '../errors/errors.ts';
import type { AttemptSpan, CallSpan } from './call-span.ts';
import { cancellationError } from './link.ts';

export interface CallOptions {
  /** Aborts the call. A write that was already sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
  /** Timeout for the call, including retries, in milliseconds. Defaults to the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** If `false`, the call fails immediately when no server is reachable. Defaults to the client's `waitForReady`. */
  readonly waitForReady?: boolean | undefined;
}

/** The options of a running call. */
export interface TracedOptions extends CallOptions {
  readonly span?: CallSpan | undefined;
}

/** The limits of a call, which all its attempts share. */
export interface CallLimit {
  /** The deadline, on `realClock`. */
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether the call must wait for a leader. */
  readonly needsLeader: boolean;
  /** Set if `waitForReady` is false. Aborted with a `ClientError` when no server is reachable. */
  readonly outage?: AbortSignal | undefined;
  readonly span?: AttemptSpan | undefined;
  /** Set once an attempt of a write may have been applied. */
  readonly isRepeat?: boolean;
}

/** Returns an error if an abort, `close` or an outage has cut the call short, or undefined if it may continue. */
export function stopReason({ signal, outage }: CallLimit, closing: AbortSignal): ClientError | undefined {
  if (signal?.aborted || closing.aborted) return cancellationError(signal);
  if (!outage?.aborted) return undefined;
  const { code, message, cause, reason } = outage.reason as ClientError;
  return new ClientError(code, message, { cause, reason });
}
