import { ArgumentError, type Clock, checkKnownOptions, type Known, show, untilAborted } from '#base';
import { checkInteger } from '../arguments/argument.ts';
import { type Duration, toTimerMs } from '../arguments/duration.ts';
import { CacheError } from '../errors.ts';
import { checkSignal } from '../fill/options.ts';
import { type ChangeNotifier, raceTimeout } from '../time/wait.ts';
import type { Network } from './network.ts';

export interface ReadyOptions {
  /** Wait until this node has the data from this many members, including itself. Default 1. */
  readonly members?: number | undefined;
  /** How long to wait before rejecting. Default 30 s if `members` is set, otherwise Infinity. */
  readonly timeout?: Duration | undefined;
  /** Cancels the wait. */
  readonly signal?: AbortSignal | undefined;
}

/** The node state that `waitUntilReady` reads. */
export interface ReadySource {
  readonly options: { readonly clock: Clock };
  readonly network: Pick<Network, 'isShared' | 'joinFault'>;
  readonly ready: Promise<void>;
  /** Number of members whose data this node has, itself included. */
  readonly joined: number;
  /** Notified when `joined` may have changed, and when the cache closes. */
  readonly changes: ChangeNotifier;
  readonly isClosed: boolean;
}

const optionNames: Known<ReadyOptions> = { members: true, timeout: true, signal: true };
const maxMembers = 100_000;
const defaultMembersTimeoutMs = 30_000;

/** Implements `Cache.ready` with options: waits until this node has the data of enough members. */
export async function waitUntilReady(source: ReadySource, options: ReadyOptions): Promise<void> {
  checkKnownOptions(options, optionNames, 'ready');
  const { members, timeout, signal } = options;
  const minMembers = members === undefined ? 1 : checkInteger('members', members, 1, maxMembers);
  const defaultTimeoutMs = members === undefined ? Infinity : defaultMembersTimeoutMs;
  const timeoutMs = toTimerMs(timeout ?? defaultTimeoutMs, 'timeout', { minMs: 0, mayBeInfinite: true });
  if (signal !== undefined) checkSignal(signal);
  if (minMembers > 1 && !source.network.isShared)
    throw new ArgumentError(
      `ready cannot wait for ${show(members)} members, because a cache without listen or bus has no peers`,
    );
  signal?.throwIfAborted();
  let hasStoppedWaiting = false;
  const onTimeout = (): never => {
    throw timeoutError(source, minMembers, timeoutMs);
  };
  const waitForMembers = async (): Promise<void> => {
    await source.ready;
    for (;;) {
      if (source.isClosed) throw new CacheError('closed', 'the cache was closed');
      if (source.joined >= minMembers || hasStoppedWaiting) return;
      await source.changes.next();
    }
  };
  try {
    await untilAborted(raceTimeout(source.options.clock, timeoutMs, waitForMembers(), onTimeout), signal);
  } finally {
    hasStoppedWaiting = true;
  }
}

function timeoutError({ joined, network }: ReadySource, minMembers: number, timeoutMs: number): CacheError {
  const { joinFault } = network;
  const reason =
    joinFault?.message ?? 'check that the other nodes are running and that peers lists at least one of them';
  const message = `synchronized with only ${joined} of ${minMembers} members after ${timeoutMs} ms: ${reason}`;
  return new CacheError('join-failed', message, { cause: joinFault });
}
