import type { BatchMethod, ReadLevel, SessionStamp } from '#protocol';
import type { CallLimit } from '../connection/call-limit.ts';

/** A read or write that takes effect after the earlier calls on its keys. */
export interface Call<Result = unknown> {
  readonly method: BatchMethod | 'deleteMany';
  /** The `keyName` of each key. */
  readonly names: readonly string[];
  readonly isWrite: boolean;
  readonly valueBytes: number;
  readonly limit: CallLimit;
  /** The consistency level of a read, if it is not the default. */
  readonly level?: ReadLevel | undefined;
  /** Set for a read whose caller sees neither the revision nor the TTL. */
  readonly isValueOnly?: boolean;
  toRequest(stamp?: SessionStamp): unknown;
  /** Sends the call in its own request. Must not throw. */
  send(): Promise<Result>;
  /** Converts a batched response to the type that `send` returns. Omit it if no conversion is needed. */
  readonly toResult?: ((response: never) => Result) | undefined;
}

/** A call that could not be sent immediately. */
export interface QueuedCall {
  readonly call: Call;
  /** An upper bound on the call's encoded size in a batch. */
  readonly bytes: number;
  /** The maximum number of calls in any batch that this call joins. Reduced when a server rejects a batch. */
  maxCalls: number;
  /**
   * Whether the call has already waited until earlier writes with unknown outcomes can no longer be applied. See
   * `Writer`.
   */
  hasAwaitedFences?: boolean;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * Returns a key's bytes as a Latin-1 string, for use as a map key. `originalKey` is the application's original key,
 * which is reused if it is an ASCII string.
 */
export function keyName(bytes: Uint8Array, originalKey?: unknown): string {
  if (typeof originalKey === 'string' && originalKey.length === bytes.length) return originalKey;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
