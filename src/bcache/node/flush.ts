import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { type Duration, toTimerMs } from '../arguments/duration.ts';
import { hasApplied, hasReceived, knownUpdates, reportedUpdates } from '../core/replication/confirmation.ts';
import { inNextTurn } from '../time/turn.ts';
import { type ChangeNotifier, withTimeout } from '../time/wait.ts';
import { transportClock } from '../time/waking-clock.ts';
import type { Host } from './host.ts';

export interface FlushOptions {
  /** Whether to wait until the connected peers have applied the changes. Default false. */
  readonly peers?: boolean | undefined;
  /** How long to wait for the peers. Default 1 s. */
  readonly timeout?: Duration | undefined;
}

/** The node state that `flushChanges` reads. */
export interface FlushSource extends Host {
  /** Notified after each message, and when the cache closes. */
  readonly changes: ChangeNotifier;
}

const optionNames: Known<FlushOptions> = { peers: true, timeout: true };
const defaultTimeoutMs = 1_000;
/** A peer that has not confirmed the changes is asked again after this time, which then doubles up to the maximum. */
const firstRepeatMs = 10;
const maxRepeatMs = 200;

/** Returns how long to wait for the peers, or undefined if the options do not ask for that. */
export function resolveFlush(options: FlushOptions): number | undefined {
  checkKnownOptions(options, optionNames, 'flush');
  const { peers = false, timeout } = options;
  if (typeof peers !== 'boolean') throw new ArgumentError(`peers must be true or false, got ${show(peers)}`);
  if (!peers && timeout !== undefined) throw new ArgumentError('the timeout of flush requires peers: true');
  return peers ? toTimerMs(timeout ?? defaultTimeoutMs, 'timeout', { minMs: 1 }) : undefined;
}

/** Sends the pending changes. With `timeoutMs`, also waits for the peers, and returns whether all have applied them. */
export async function flushChanges(source: FlushSource, timeoutMs: number | undefined): Promise<boolean> {
  if (!source.network.isShared) return true;
  if (source.isClosed) return timeoutMs === undefined;
  source.flush();
  if (timeoutMs !== undefined) return confirm(source, timeoutMs);
  // Some Redis clients write their commands only in the next turn.
  await new Promise<void>(inNextTurn);
  return true;
}

/**
 * Asks each peer for its positions until they cover the updates that this node knows now, and then until they cover
 * what the peers had at that point. Nodes exchange positions in any case, so this works with peers of every release.
 */
async function confirm(source: FlushSource, timeoutMs: number): Promise<boolean> {
  const { network, replica } = source;
  const { replicator } = replica;
  if (network.isCutOff) return false;
  const clock = transportClock(source.options.clock);
  const { peers } = network;
  let updates = knownUpdates(replicator);
  // A peer that has shut down serves no more reads. A failed one may only be unreachable.
  const unconfirmedPeers = (): string[] =>
    peers.filter((peer) => !hasApplied(replicator, peer, updates) && !network.hasLeft(peer));
  let isWaiting = true;
  let isConfirmed = false;
  let cancelRepeat = (): void => {};
  const ask = (repeatMs: number): void => {
    cancelRepeat();
    cancelRepeat = clock.after(repeatMs, () => ask(Math.min(2 * repeatMs, maxRepeatMs)));
    source.run(() => {
      for (const peer of unconfirmedPeers()) replicator.connected(peer);
    });
  };
  const waitUntil = async (isDone: () => boolean): Promise<boolean> => {
    if (!isDone()) ask(firstRepeatMs);
    while (isWaiting && !source.isClosed) {
      if (isDone()) return true;
      await source.changes.next();
    }
    return false;
  };
  const waitForPeers = async (): Promise<void> => {
    if (!(await waitUntil(() => unconfirmedPeers().length === 0))) return;
    updates = reportedUpdates(replicator);
    isConfirmed = await waitUntil(() => unconfirmedPeers().length === 0 && hasReceived(replicator, updates));
  };
  await withTimeout(clock, timeoutMs, waitForPeers());
  isWaiting = false;
  cancelRepeat();
  return isConfirmed;
}
