import type { Clock } from '#base';

export interface PeerWatchOptions {
  readonly clock: Clock;
  /** Sends the peer a message that it replies to immediately. */
  readonly ping: (peer: string) => void;
  /** Called when a peer stops responding. */
  readonly onSilent: (peer: string) => void;
}

/**
 * Number of missed checks before a peer counts as silent. Using several prevents a pause in this process from being
 * mistaken for a pause in the peer.
 */
const maxMissedChecks = 4;
/** Shortest interval between two pings of a peer. */
const minPingIntervalMs = 50;

/**
 * Detects unresponsive peers, which may be dead, suspended, or unreachable on their stream port. Gossip takes several
 * seconds to notice the first two cases, and never notices the third.
 */
export class PeerWatch {
  readonly #options: PeerWatchOptions;
  /** Number of replies received from each peer. */
  readonly #replyCounts = new Map<string, number>();
  readonly #silentPeers = new Set<string>();
  /** Monotonic time at which each peer was last pinged. Concurrent watches on a peer share their pings. */
  readonly #pingedAtMs = new Map<string, number>();

  constructor(options: PeerWatchOptions) {
    this.#options = options;
  }

  isSilent(peer: string): boolean {
    return this.#silentPeers.has(peer);
  }

  /** Records a reply from a peer. */
  answered(peer: string): void {
    this.#replyCounts.set(peer, (this.#replyCounts.get(peer) ?? 0) + 1);
    this.#silentPeers.delete(peer);
  }

  /** Forgets the peers that have left. */
  setPeers(peers: readonly string[]): void {
    for (const stateByPeer of [this.#replyCounts, this.#silentPeers, this.#pingedAtMs])
      for (const peer of stateByPeer.keys()) if (!peers.includes(peer)) stateByPeer.delete(peer);
  }

  /**
   * Pings the peer periodically, and calls `onSilent` if it sends no reply for `limitMs`. The `onSilent` option is
   * called first, unless the peer was already silent. Returns a function that cancels the watch.
   */
  watch(peer: string, limitMs: number, onSilent: () => void): () => void {
    const { clock } = this.#options;
    let replyCount = this.#replyCounts.get(peer);
    let missedChecks = 0;
    const check = (): void => {
      missedChecks = replyCount === this.#replyCounts.get(peer) ? missedChecks + 1 : 0;
      replyCount = this.#replyCounts.get(peer);
      if (missedChecks < maxMissedChecks) {
        cancel = clock.after(limitMs / maxMissedChecks, check);
        this.#ping(peer);
        return;
      }
      if (!this.#silentPeers.has(peer)) this.#options.onSilent(peer);
      this.#silentPeers.add(peer);
      onSilent();
    };
    let cancel = clock.after(limitMs / maxMissedChecks, check);
    return () => cancel();
  }

  #ping(peer: string): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - (this.#pingedAtMs.get(peer) ?? Number.NEGATIVE_INFINITY) < minPingIntervalMs) return;
    this.#pingedAtMs.set(peer, nowMs);
    this.#options.ping(peer);
  }
}
