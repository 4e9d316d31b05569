import { type Clock, equalBytes, TextMap } from '#base';
import { nameOf } from '#state';
import type { RelayLinks } from '../node/relay.ts';
import { PatternMatcher } from './pattern-matcher.ts';
import { decodeCounts, SubscriberFeed, type SubscriptionCount } from './subscriber-feed.ts';
import type { SubscriptionKind, Subscriptions } from './subscriptions.ts';

/** Both the request for a node's feed and its acknowledgment. A node that does not serve Redis sends an empty reply. */
const feedQuery = Buffer.from('subscribers');
/** How often to repeat the request to nodes that are not sending their feed of subscriber counts. */
const retryMs = 250;
/** The retry interval after a timeout. It is longer, because the request itself may be keeping that node busy. */
const retryAfterTimeoutMs = 2_000;

/** The `nextQueryAtMs` of a peer that must be queried at the next opportunity. */
const immediately = 0;

/** The cached subscriber counts of a peer. */
interface Peer {
  readonly counts: Record<SubscriptionKind, TextMap<number>>;
  /** When to query the peer again. Infinite while it pushes its changes. */
  nextQueryAtMs: number;
  /** Whether the peer has disconnected or timed out. Publishers do not wait for such a peer. */
  isUnresponsive: boolean;
  pendingQuery: Promise<void> | undefined;
}

/**
 * Caches other nodes' subscriber counts for PUBLISH replies, because a script cannot wait for a query
 * (docs/design/messages.md#subscriber-counts). Each node pushes a feed: a full copy of its counts, then each change.
 */
export class RemoteSubscribers {
  readonly feed: SubscriberFeed;
  readonly #links: RelayLinks;
  readonly #clock: Clock;
  readonly #peers = new Map<number, Peer>();
  /** Invariant: contains exactly the patterns that have subscribers on some peer. */
  readonly #patterns = new PatternMatcher();
  /** True if every member is sending its changes or is unresponsive, so that `update` can skip its checks. */
  #isSettled = false;
  #stopTimer: (() => void) | undefined;

  constructor(localSubscriptions: Subscriptions, links: RelayLinks, clock: Clock) {
    this.feed = new SubscriberFeed(localSubscriptions, links);
    this.#links = links;
    this.#clock = clock;
    links.onChange = (id, isUp) => {
      const peer = this.#ensurePeer(id);
      peer.isUnresponsive = !isUp;
      this.#isSettled = false;
      if (!hasFeed(peer)) peer.nextQueryAtMs = immediately;
      if (isUp) return this.feed.send();
      // Usually the peer has exited and its clients are gone. If not, both sides restart their feeds.
      this.feed.forget(id);
      this.#replaceCounts(peer, [], immediately);
    };
  }

  /** Starts periodically repairing broken feeds and tracking membership changes. */
  start(): void {
    this.#stopTimer = this.#clock.every(retryMs, () => {
      this.#isSettled = false;
      const memberIds = this.#links.others();
      for (const [id, peer] of this.#peers) {
        if (memberIds.includes(id)) {
          void this.#refresh(id, peer);
          continue;
        }
        this.#replaceCounts(peer, [], immediately);
        // The peer is not a member. Keep it while it is connected, because it may be about to join.
        if (peer.isUnresponsive) this.#peers.delete(id);
      }
      this.feed.send();
    });
  }

  stop(): void {
    this.#stopTimer?.();
  }

  /**
   * The number of subscriptions that a message reaches on the other nodes. Patterns that cannot be tested in time do
   * not count.
   */
  countReceivers(kind: 'channel' | 'shard', channel: Uint8Array): number {
    if (this.#peers.size === 0) return 0;
    const name = nameOf(channel);
    const patterns = kind === 'shard' ? [] : this.#patterns.match(name, channel, shortestFirst).matching;
    return patterns.reduce((sum, pattern) => sum + this.count('pattern', pattern), this.count(kind, name));
  }

  /** The names with subscribers on the other nodes. A name can occur once for each node. */
  names(kind: SubscriptionKind): readonly string[] {
    return [...this.#peers.values()].flatMap(({ counts }) => [...counts[kind].keys()]);
  }

  /** Queries members whose counts are unknown. Usually there are none, and it returns undefined. Never rejects. */
  update(): Promise<unknown> | undefined {
    if (this.#isSettled) return undefined;
    this.#isSettled = true;
    const queries: Promise<void>[] = [];
    for (const id of this.#links.others()) {
      const peer = this.#ensurePeer(id);
      if (peer.isUnresponsive || hasFeed(peer)) continue;
      this.#isSettled = false;
      const pendingQuery = this.#refresh(id, peer);
      if (pendingQuery) queries.push(pendingQuery);
    }
    return queries.length > 0 ? Promise.all(queries) : undefined;
  }

  /** Applies a message from a peer's feed. Throws a `BytesError`. */
  receive(bytes: Uint8Array, peerId: number): void {
    const { isFirst, counts } = decodeCounts(bytes);
    const peer = this.#ensurePeer(peerId);
    if (isFirst) this.#replaceCounts(peer, counts, Number.POSITIVE_INFINITY);
    else for (const count of counts) this.#setCount(peer, count);
  }

  /** Handles a peer's request for this node's feed. Returns undefined for other queries. */
  handleQuery([kind]: readonly Uint8Array[], peerId: number): readonly Uint8Array[] | undefined {
    if (!kind || !equalBytes(kind, feedQuery)) return undefined;
    this.feed.copyTo(peerId);
    return [feedQuery];
  }

  /** Requests a peer's feed if a query is due, and returns the query in progress. Never rejects. */
  #refresh(id: number, peer: Peer): Promise<void> | undefined {
    if (peer.nextQueryAtMs > this.#clock.monotonicMs()) return undefined;
    const finishQuery = ({ isUnresponsive }: Pick<Peer, 'isUnresponsive'>): void => {
      peer.isUnresponsive = isUnresponsive;
      peer.pendingQuery = undefined;
      if (isUnresponsive && !hasFeed(peer)) peer.nextQueryAtMs = this.#clock.monotonicMs() + retryAfterTimeoutMs;
    };
    peer.pendingQuery ??= this.#requestFeed(id, peer).then(
      () => finishQuery({ isUnresponsive: false }),
      () => finishQuery({ isUnresponsive: true }),
    );
    return peer.pendingQuery;
  }

  /** Asks a peer to start sending its subscriber counts. */
  async #requestFeed(id: number, peer: Peer): Promise<void> {
    const reply = await this.#links.query(id, [feedQuery]);
    if (!reply) throw new Error('the node did not respond');
    // The peer does not serve Redis, so it never has subscribers and need not be asked again.
    if (reply.length === 0 && this.#peers.get(id) === peer) this.#replaceCounts(peer, [], Number.POSITIVE_INFINITY);
  }

  #ensurePeer(id: number): Peer {
    let peer = this.#peers.get(id);
    if (!peer) {
      peer = { counts: noCounts(), nextQueryAtMs: immediately, isUnresponsive: false, pendingQuery: undefined };
      this.#peers.set(id, peer);
    }
    return peer;
  }

  /** The total number of subscribers to a channel or pattern on the other nodes. */
  count(kind: SubscriptionKind, name: string): number {
    let sum = 0;
    for (const { counts } of this.#peers.values()) sum += counts[kind].get(name) ?? 0;
    return sum;
  }

  #replaceCounts(peer: Peer, counts: readonly SubscriptionCount[], nextQueryAtMs: number): void {
    // Remove the patterns one by one, to keep `#patterns` up to date.
    for (const pattern of peer.counts.pattern.keys()) this.#setCount(peer, ['pattern', pattern, 0]);
    Object.assign(peer.counts, noCounts());
    for (const count of counts) this.#setCount(peer, count);
    peer.nextQueryAtMs = nextQueryAtMs;
  }

  #setCount({ counts }: Peer, [kind, name, count]: SubscriptionCount): void {
    const isActivePattern = (): boolean => kind === 'pattern' && this.count(kind, name) > 0;
    const wasActivePattern = isActivePattern();
    if (count === 0) counts[kind].delete(name);
    else counts[kind].set(name, count);
    if (wasActivePattern === isActivePattern()) return;
    if (wasActivePattern) this.#patterns.delete(name);
    else this.#patterns.add(name);
  }
}

/** Whether the peer's counts stay current without queries, because it pushes its changes or does not serve Redis. */
function hasFeed(peer: Peer): boolean {
  return peer.nextQueryAtMs === Number.POSITIVE_INFINITY;
}

function noCounts(): Peer['counts'] {
  return { channel: new TextMap(), pattern: new TextMap(), shard: new TextMap() };
}

function shortestFirst(patterns: readonly string[]): readonly string[] {
  return patterns.toSorted((a, b) => a.length - b.length);
}
