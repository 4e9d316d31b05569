import type { NodeId } from '../core/message.js';

export interface CatchUpOptions {
  /** Limit for the entries that are written during a transfer, in bytes. */
  readonly budgetBytes: () => number;
  /** Writers do not wait for a follower that was silent for this long, in milliseconds. */
  readonly silenceMs: number;
  /** A follower that was silent for this long loses its entries, in milliseconds. */
  readonly timeoutMs: number;
}

interface Follower {
  /** It needs the entries after this index. */
  index: number;
  /** The value of `#totalBytes` at `index`, or slightly less. */
  atBytes: number;
  heardMs: number;
  /** Writers wait while `#totalBytes` is higher. Undefined during the transfer. */
  creditBytes: number | undefined;
  readonly slowsWriters: boolean;
}

/** During a transfer, writers get the rate at which the rest of the budget would last for this long. */
const horizonMs = 10_000;
/** A follower that needs another snapshot within this time is too slow for the cluster, and must not set its pace. */
const repeatMs = 600_000;
/** The precision with which the backlog of a follower is known. */
const markBytes = 16_384;

/**
 * Lets a follower that receives a snapshot reach the end of the log under steady writes: docs/design/capacity.md#joins.
 *
 * From the start of the transfer, the log keeps all entries after the snapshot. When they take half of the budget,
 * writers are slowed in proportion to what is left. After the transfer, writers may add half as much as the follower
 * receives, so its backlog shrinks. Invariant: no follower keeps more than twice the budget.
 */
export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #followers = new Map<NodeId, Follower>();
  /** When each follower has last installed a snapshot. */
  readonly #installedMs = new Map<NodeId, number>();
  /** The size of the entries that were applied while there was a follower, and its value at some indexes. */
  #totalBytes = 0;
  #marks: { readonly index: number; readonly bytes: number }[] = [];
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
    for (const { slowsWriters, heardMs, creditBytes } of this.#followers.values()) {
      if (!slowsWriters || nowMs - heardMs > this.#options.silenceMs) continue;
      if (creditBytes === undefined ? nowMs < this.#pausedUntilMs : this.#totalBytes > creditBytes) return true;
    }
    return false;
  }

  /** A transfer of the state at the last applied entry begins. */
  onTransfer(id: NodeId, index: number, nowMs: number): void {
    for (const [other, atMs] of this.#installedMs) if (nowMs - atMs > repeatMs) this.#installedMs.delete(other);
    const slowsWriters = !this.#installedMs.has(id);
    this.#followers.set(id, { index, atBytes: this.#totalBytes, heardMs: nowMs, creditBytes: undefined, slowsWriters });
    this.#pausedUntilMs = nowMs;
  }

  /** The receiver has replied to a piece of its snapshot. It also does that while it restores the state. */
  onAck(id: NodeId, nowMs: number): void {
    const follower = this.#followers.get(id);
    if (follower) follower.heardMs = nowMs;
  }

  onTransferEnd(id: NodeId, isInstalled: boolean, nowMs: number): void {
    const follower = this.#followers.get(id);
    if (isInstalled) this.#installedMs.set(id, nowMs);
    const hasBacklog = follower !== undefined && follower.atBytes < this.#totalBytes;
    if (isInstalled && hasBacklog) follower.creditBytes = this.#totalBytes + this.#options.budgetBytes() / 8;
    else this.#followers.delete(id);
  }

  /** Entries of this size were applied, up to `index`. */
  onApplied(index: number, bytes: number, nowMs: number): void {
    this.#totalBytes += bytes;
    if (this.#totalBytes - (this.#marks.at(-1)?.bytes ?? 0) >= markBytes)
      this.#marks.push({ index, bytes: this.#totalBytes });
    const budgetBytes = this.#options.budgetBytes();
    for (const [id, { atBytes, creditBytes }] of this.#followers) {
      const leftBytes = budgetBytes - (this.#totalBytes - atBytes);
      if (leftBytes < -budgetBytes) this.#followers.delete(id);
      else if (creditBytes === undefined && leftBytes < budgetBytes / 2)
        this.#pausedUntilMs = Math.max(this.#pausedUntilMs, nowMs) + (horizonMs * bytes) / Math.max(1, leftBytes);
    }
  }

  /** Call it periodically with the other members, or with none if this node does not lead. */
  onProgress(peers: readonly { readonly id: NodeId; readonly matchIndex: number }[], nowMs: number): void {
    const { budgetBytes, timeoutMs } = this.#options;
    for (const [id, follower] of this.#followers) {
      if (follower.creditBytes === undefined) continue;
      const matchIndex = peers.find((peer) => peer.id === id)?.matchIndex;
      if (matchIndex !== undefined && matchIndex > follower.index) {
        const mark = this.#marks.findLast(({ index }) => index <= matchIndex);
        const receivedBytes = Math.max(0, (mark?.bytes ?? 0) - follower.atBytes);
        follower.index = matchIndex;
        follower.heardMs = nowMs;
        follower.atBytes += receivedBytes;
        follower.creditBytes += receivedBytes / 2;
      }
      const isClose = this.#totalBytes - follower.atBytes <= markBytes + budgetBytes() / 64;
      const hasCaughtUp = isClose && matchIndex === follower.index;
      if (matchIndex === undefined || hasCaughtUp || nowMs - follower.heardMs > timeoutMs) this.#followers.delete(id);
    }
    const { keptAfter } = this;
    this.#marks = this.#marks.filter(({ index }) => index > keptAfter);
  }
}
