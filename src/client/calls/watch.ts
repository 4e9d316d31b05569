import { ArgumentError, type Clock, type Known, realClock } from '#base';
import {
  cacheServiceV1,
  fromV1WatchResponse,
  v1WatchRequest,
  type WatchedChange,
  type WatchFilter,
  type WatchUpdate,
} from '#protocol';
import { AttemptError } from '../connection/link.ts';
import type { ServerLink, Servers } from '../connection/servers.ts';
import { ClientError, type ClientErrorCode } from '../errors/errors.ts';
import { finalError } from '../errors/final-error.ts';
import { type Bytes, checkArray, checkCall, checkText, toBytes } from '../options/argument.ts';
import type { RunningCalls } from './running-calls.ts';

export type WatchOptions = WatchedKeys & {
  /** Resumes after this position from an earlier watch. By default, only new changes are reported. */
  readonly position?: string | undefined;
  /** Called once when the watch starts. Every change after this position will be reported. */
  readonly onStart?: ((position: string) => void) | undefined;
  /** Cancels the watch. */
  readonly signal?: AbortSignal | undefined;
};

type WatchedKeys =
  | {
      /** Watches all keys with this prefix. Default: all keys. */
      readonly prefix?: Bytes | undefined;
      readonly keys?: undefined;
    }
  | {
      readonly prefix?: undefined;
      /** Watches up to 1,024 individual keys. */
      readonly keys?: readonly Bytes[] | undefined;
    };

/**
 * A change to a key. `compacted` means that changes before this position were missed, so any key may have changed. The
 * watch then continues with later changes.
 */
export interface Change extends Omit<WatchedChange, 'kind'> {
  readonly kind: WatchedChange['kind'] | 'compacted';
}

const optionNames: Known<WatchOptions> = { prefix: true, keys: true, position: true, onStart: true, signal: true };

/**
 * The watch moves to another server after this many milliseconds of silence. Servers send a message every 2 seconds.
 */
const silenceTimeoutMs = 10_000;
/** After this much silence, the client compares the server with others, and moves the watch if it has stalled. */
const overdueMs = 2_500;
/** The initial and maximum backoff before trying the next server. */
const initialBackoffMs = 50;
const maxBackoffMs = 1_000;
/**
 * The watch fails after this many `unsupported` errors. It does not fail on the first, because during a rolling upgrade
 * another server may support watches.
 */
const maxUnsupported = 10;
/** Temporary errors, after which a watch continues. */
const transientCodes: ReadonlySet<ClientErrorCode> = new Set(['unavailable', 'timeout', 'busy', 'not-leader']);

/** Validates the options and returns the stream of changes. Throws an `ArgumentError` for an invalid option. */
export function watch(
  caller: Servers,
  calls: RunningCalls,
  options: WatchOptions,
): AsyncGenerator<Change, void, undefined> {
  checkCall('watch', options, optionNames);
  const { prefix, keys, position, onStart, signal } = options;
  if (prefix !== undefined && keys !== undefined) throw new ArgumentError('prefix and keys cannot be used together');
  if (keys) checkArray('keys', keys, 'keys');
  if (position !== undefined) checkText('position', position, 'a position from an earlier watch');
  if (onStart !== undefined && typeof onStart !== 'function') throw new ArgumentError('onStart must be a function');
  const filter: WatchFilter = keys
    ? { keys: Array.from(keys, (key, at) => toBytes(`keys[${at}]`, key)) }
    : { prefix: toBytes('prefix', prefix ?? '') };
  if ('keys' in filter && filter.keys.length === 0)
    throw new ArgumentError('keys must contain at least one key; omit it to watch all keys');
  // A watch can last as long as the process, so it has no tracing span.
  return calls.stream(undefined, { signal }, (call) => changes(caller, filter, position ?? '', call.signal, onStart));
}

/** Flattens the updates into single changes. An empty `startPosition` starts at the present. */
async function* changes(
  caller: Servers,
  filter: WatchFilter,
  startPosition: string,
  signal: AbortSignal | undefined,
  onStart: ((position: string) => void) | undefined,
): AsyncGenerator<Change, void, undefined> {
  let hasStarted = false;
  for await (const { changes: batch, position, hasGap } of watchUpdates(caller, filter, startPosition, signal)) {
    if (hasGap) yield { kind: 'compacted', key: new Uint8Array(), revision: 0, position };
    if (!hasStarted) onStart?.(position);
    hasStarted = true;
    yield* batch;
  }
}

/**
 * Streams changes, failing over between servers without gaps or duplicates. Once the first message has arrived, the
 * stream waits out any outage until `signal` is aborted or the client is closed.
 */
export async function* watchUpdates(
  caller: Servers,
  filter: WatchFilter,
  startPosition: string,
  signal: AbortSignal | undefined,
  clock: Clock = realClock,
): AsyncGenerator<WatchUpdate, void, undefined> {
  let position = startPosition;
  let hasStarted = false;
  /** Whether the next message comes from a different cluster than the previous message. */
  let isNewCluster = false;
  let unsupportedCount = 0;
  let backoffMs = initialBackoffMs;
  for (;;) {
    let link: ServerLink | undefined;
    try {
      link = await caller.reach({ signal });
      for await (const update of watchServer(link, filter, position, signal, clock)) {
        position = update.position;
        hasStarted = true;
        backoffMs = initialBackoffMs;
        // Report a new cluster as a compaction, because anything the caller read earlier may be stale.
        yield isNewCluster ? { ...update, hasGap: true } : update;
        isNewCluster = false;
      }
    } catch (error) {
      const isStopped = signal?.aborted || caller.isClosed;
      // A `ClientError` comes from the search for a server, and an `AttemptError` from its stream.
      if (error instanceof ClientError) {
        if (isStopped || !hasStarted || !transientCodes.has(error.code)) throw error;
      } else {
        if (!(error instanceof AttemptError)) throw error;
        const { failure } = error;
        const { code } = failure.error;
        // If a server rejects a position that was valid before, a new cluster has taken over these addresses.
        const isFromEarlierCluster = hasStarted && code === 'bad-argument';
        if (code === 'unsupported') unsupportedCount++;
        const mayBeUpgrading = code === 'unsupported' && unsupportedCount < maxUnsupported;
        const isTransient = hasStarted && transientCodes.has(code);
        if (isStopped || (failure.kind === 'final' && !isFromEarlierCluster && !mayBeUpgrading && !isTransient))
          throw finalError(failure, 'read', /* mayBeApplied */ false, link!.address);
        if (isFromEarlierCluster) {
          position = '';
          isNewCluster = true;
          yield { changes: [], position, hasGap: true };
        }
      }
    }
    await caller.pause(caller.limit({ signal }, /* needsLeader */ false), backoffMs * (0.5 + Math.random()));
    backoffMs = Math.min(maxBackoffMs, backoffMs * 2);
  }
}

/** Streams the changes from one server. Throws an `AttemptError` if the server fails or stays silent for too long. */
async function* watchServer(
  link: ServerLink,
  filter: WatchFilter,
  position: string,
  signal: AbortSignal | undefined,
  clock: Clock,
): AsyncGenerator<WatchUpdate, void, undefined> {
  const silence = new AbortController();
  const ending = AbortSignal.any([silence.signal, signal, link.moving].filter((one) => one !== undefined));
  const responses = link.download(cacheServiceV1.watch, v1WatchRequest(filter, position), ending);
  try {
    for (;;) {
      // The timer runs only while waiting for the server, and not while the caller processes a change.
      let stopExpecting: (() => void) | undefined;
      let cancel = clock.after(overdueMs, () => {
        stopExpecting = link.expectMessage?.();
        cancel = clock.after(silenceTimeoutMs - overdueMs, () =>
          silence.abort(new Error('the server stopped responding')),
        );
      });
      const next = await responses.next().finally(() => {
        cancel();
        stopExpecting?.();
      });
      if (next.done) return;
      yield fromV1WatchResponse(next.value);
    }
  } finally {
    await responses.return(undefined);
  }
}
