import type { Logger } from '#base';
import type { NodeId } from '../core/message.ts';

export interface CatchUpOptions {
  /** Limit for the entries that are written during a transfer, in bytes. */
  readonly budgetBytes: () => number;
  /** Writers do not wait for a follower that was silent for this long, in milliseconds. */
  readonly silenceMs: number;
  /** Entries are no longer retained for a follower that has been silent for this long, in milliseconds. */
  readonly timeoutMs: number;
  readonly logger: Pick<Logger, 'warn'>;
}

interface Follower {
  /** The follower needs the entries after this index. */
  index: number;
  /** The value of `#totalBytes` at `index`, or slightly less. */
  totalBytesAtIndex: number;
  /** When the follower last made progress, on the monotonic clock. */
  lastHeardAtMs: number;
  /** Writes are throttled while `#totalBytes` exceeds this value. Undefined during the transfer. */
  throttleAboveBytes: number | undefined;
  /** Whether writes may be throttled for this follower. See `maxThrottledSnapshots`. */
  readonly mayThrottle: boolean;
}

/** During a transfer, writes are throttled to the rate at which the remaining budget would last this long. */
const horizonMs = 10_000;
/**
 * A follower that installs this many snapshots within `installWindowMs` is too slow for the cluster, so writes are no
 * longer throttled for it.
 */
const maxThrottledSnapshots = 3;
const installWindowMs = 600_000;
/** The number of bytes between two samples in `#marks`, and so the precision of a follower's measured backlog. */
const markBytes = 16_384;
/** The fraction of the budget that may be written after a transfer before the follower must make progress. */
const initialCreditFraction = 1 / 8;
/** A follower has caught up once its backlog is within this fraction of the budget. */
const caughtUpFraction = 1 / 64;

/**
 * Ensures that a follower that receives a snapshot can catch up under sustained writes (docs/design/capacity.md#joins).
 *
 * From the start of the transfer, the log retains all entries after the snapshot. Once they use half of the budget,
 * writes are throttled to a rate proportional to the remaining budget. After the transfer, writers may add half as much
 * as the follower receives, so its backlog shrinks. Invariant: at most twice the budget is retained for any follower.
 */
export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #followers = new Map<NodeId, Follower>();
  /** The snapshots that followers have installed recently. */
  #recentInstalls: { readonly id: NodeId; readonly atMs: number }[] = [];
  /**
   * Running total of the bytes applied while any follower was catching up. `#marks` samples this total by log index.
   */
  #totalBytes = 0;
  #marks: { readonly index: number; readonly bytes: number }[] = [];
  /** During a transfer, writes are throttled until this time. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: CatchUpOptions) {
    this.#options = options;
  }

  get isIdle(): boolean {
    return this.#followers.size === 0;
  }

  /** The entries after this index must stay in the log. */
  get keptAfter(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const { index } of this.#followers.values()) lowest = Math.min(lowest, index);
    return lowest;
  }

  /** Whether new proposals should wait. */
  isThrottled(nowMs: number): boolean {
    for (const { mayThrottle, lastHeardAtMs, throttleAboveBytes } of this.#followers.values()) {
      if (!mayThrottle || nowMs - lastHeardAtMs > this.#options.silenceMs) continue;
      const isTransferring = throttleAboveBytes === undefined;
      if (isTransferring ? nowMs < this.#pausedUntilMs : this.#totalBytes > throttleAboveBytes) return true;
    }
    return false;
  }

  /** Starts retaining entries for a follower that is about to receive a snapshot at `index`, the last applied entry. */
  onTransfer(id: NodeId, index: number, nowMs: number): void {
    this.#recentInstalls = this.#recentInstalls.filter(({ atMs }) => nowMs - atMs <= installWindowMs);
    const mayThrottle = this.#recentInstalls.filter((install) => install.id === id).length < maxThrottledSnapshots;
    this.#followers.set(id, {
      index,
      totalBytesAtIndex: this.#totalBytes,
      lastHeardAtMs: nowMs,
      throttleAboveBytes: undefined,
      mayThrottle,
    });
    this.#pausedUntilMs = nowMs;
  }

  /** Records that the follower is alive. It keeps acknowledging pieces while it restores the state. */
  onAck(id: NodeId, nowMs: number): void {
    const follower = this.#followers.get(id);
    if (follower) follower.lastHeardAtMs = nowMs;
  }

  /**
   * Ends the transfer to a follower. If it installed the snapshot but still has a backlog, it remains tracked until it
   * catches up. Otherwise, entries are no longer retained for it.
   */
  onTransferEnd(id: NodeId, isInstalled: boolean, nowMs: number): void {
    const follower = this.#followers.get(id);
    if (isInstalled) this.#recentInstalls.push({ id, atMs: nowMs });
    const hasBacklog = follower !== undefined && follower.totalBytesAtIndex < this.#totalBytes;
    if (isInstalled && hasBacklog)
      follower.throttleAboveBytes = this.#totalBytes + this.#options.budgetBytes() * initialCreditFraction;
    else this.#followers.delete(id);
  }

  /** Records that `bytes` of entries were applied, up to `index`, and updates the throttle. */
  onApplied(index: number, bytes: number, nowMs: number): void {
    this.#totalBytes += bytes;
    if (this.#totalBytes - (this.#marks.at(-1)?.bytes ?? 0) >= markBytes)
      this.#marks.push({ index, bytes: this.#totalBytes });
    const budgetBytes = this.#options.budgetBytes();
    for (const [id, { totalBytesAtIndex, throttleAboveBytes }] of this.#followers) {
      const remainingBytes = budgetBytes - (this.#totalBytes - totalBytesAtIndex);
      // Give up once the backlog exceeds twice the budget. During a transfer, once the backlog exceeds half of the
      // budget, each write extends the pause (see `horizonMs`).
      if (remainingBytes < -budgetBytes) this.#giveUp(id, nowMs);
      else if (throttleAboveBytes === undefined && remainingBytes < budgetBytes / 2)
        this.#pausedUntilMs = Math.max(this.#pausedUntilMs, nowMs) + (horizonMs * bytes) / Math.max(1, remainingBytes);
    }
  }

  /**
   * Updates each follower's backlog. Call it periodically with the other members, or with none if this node does not
   * lead.
   */
  onProgress(peers: readonly { readonly id: NodeId; readonly matchIndex: number }[], nowMs: number): void {
    const { budgetBytes, timeoutMs } = this.#options;
    for (const [id, follower] of this.#followers) {
      if (follower.throttleAboveBytes === undefined) continue;
      const matchIndex = peers.find((peer) => peer.id === id)?.matchIndex;
      if (matchIndex !== undefined && matchIndex > follower.index) {
        const mark = this.#marks.findLast(({ index }) => index <= matchIndex);
        const receivedBytes = Math.max(0, (mark?.bytes ?? 0) - follower.totalBytesAtIndex);
        follower.index = matchIndex;
        follower.lastHeardAtMs = nowMs;
        follower.totalBytesAtIndex += receivedBytes;
        follower.throttleAboveBytes += receivedBytes / 2;
      }
      // The marks can overstate the backlog by `markBytes`.
      const isClose = this.#totalBytes - follower.totalBytesAtIndex <= markBytes + budgetBytes() * caughtUpFraction;
      const hasCaughtUp = isClose && matchIndex === follower.index;
      if (matchIndex === undefined || hasCaughtUp) this.#followers.delete(id);
      else if (nowMs - follower.lastHeardAtMs > timeoutMs) this.#giveUp(id, nowMs);
    }
    const { keptAfter } = this;
    this.#marks = this.#marks.filter(({ index }) => index > keptAfter);
  }

  /** Stops retaining entries and throttling writes for the follower, and logs why. */
  #giveUp(id: NodeId, nowMs: number): void {
    const { lastHeardAtMs, totalBytesAtIndex } = this.#followers.get(id)!;
    this.#followers.delete(id);
    const reason =
      nowMs - lastHeardAtMs > this.#options.silenceMs
        ? 'it has stopped acknowledging data; check that node and its network'
        : 'clients are writing faster than it can receive; reduce large writes until it is ready, or give it more bandwidth';
    this.#options.logger.warn(
      { to: id, backlogBytes: this.#totalBytes - totalBytesAtIndex },
      `a member is not catching up and may need another snapshot, because ${reason}`,
    );
  }
}
