import { ByteReader, ByteWriter, type Steps } from '#base';
import { RelayTopic } from '#protocol/commands';
import { nameOf } from '#state';
import type { RelayLinks } from '../node/relay.ts';
import { type SubscriptionKind, type Subscriptions, subscriptionKinds } from './subscriptions.ts';

/*
 * The body of a feed message, which has the relay topic `subscribers`:
 *
 *   isFirst:u8 | any number of (kind:u8 | name:bytes | count:varint)
 *
 * A message with `isFirst` replaces everything that the receiver knows about the sender. Counts are absolute values at
 * the time of sending, not deltas. Changes can therefore be interleaved with a long copy, and repeated names are
 * harmless.
 */

type Subscription = readonly [kind: SubscriptionKind, name: string];
export type SubscriptionCount = readonly [...Subscription, count: number];

/** The target size of a feed message. Other clients are served between messages. */
const targetMessageBytes = 65_536;

/** Decodes a feed message, skipping unknown subscription kinds. Throws a `BytesError`. */
export function decodeCounts(bytes: Uint8Array): {
  readonly isFirst: boolean;
  readonly counts: readonly SubscriptionCount[];
} {
  const reader = new ByteReader(bytes);
  const isFirst = reader.u8() === 1;
  const counts: SubscriptionCount[] = [];
  while (reader.remaining > 0) {
    const kind = subscriptionKinds[reader.u8()];
    const name = nameOf(reader.bytes());
    const count = reader.varint();
    if (kind) counts.push([kind, name, count]);
  }
  return { isFirst, counts };
}

/** Sends this node's subscriber counts to the other nodes: first a full copy, then each change. */
export class SubscriberFeed {
  readonly #subscriptions: Subscriptions;
  readonly #links: RelayLinks;
  /** The peers that have not missed a message, each with the unsent remainder of its initial copy. */
  readonly #feeds = new Map<number, Iterator<Subscription>>();
  #unsentChanges: Subscription[] = [];
  /** The number of changes that have been taken from `#unsentChanges`. */
  #sentCount = 0;
  /** False until the first subscription, so that a node without subscribers opens no connections for the feed. */
  #hasHadSubscribers = false;
  #isScheduled = false;

  constructor(subscriptions: Subscriptions, links: RelayLinks) {
    this.#subscriptions = subscriptions;
    this.#links = links;
    subscriptions.onCountChange = (kind, name) => {
      this.#hasHadSubscribers = true;
      if (this.#feeds.size > 0) this.#unsentChanges.push([kind, name]);
      this.#sendSoon();
    };
  }

  /** Sends all changes made so far, yielding between messages. */
  *sendInSteps(): Steps<void> {
    const targetCount = this.#sentCount + this.#unsentChanges.length;
    this.send();
    while (this.#sentCount < targetCount) {
      yield;
      this.send();
    }
  }

  /**
   * Ends a peer's feed, so that the next `send` starts a new full copy. Call this when the peer may have missed a
   * message.
   */
  forget(peerId: number): void {
    this.#feeds.delete(peerId);
  }

  /** Starts sending a new full copy to a node. */
  copyTo(peerId: number): void {
    const remainder = this.#subscriptions.all();
    this.#feeds.set(peerId, remainder);
    this.#sendTo(peerId, this.#encodeNext(remainder, { isFirst: true }).bytes);
  }

  /** Sends pending messages, continuing in later turns if needed. Failed peers are retried on the next call. */
  send(): void {
    const changes = this.#encodeNext(this.#unsentChanges.values());
    this.#unsentChanges = this.#unsentChanges.slice(changes.count);
    this.#sentCount += changes.count;
    if (this.#unsentChanges.length > 0) this.#sendSoon();
    for (const [peerId, remainder] of this.#feeds) {
      const copyChunk = this.#encodeNext(remainder);
      if (changes.count > 0) this.#sendTo(peerId, changes.bytes);
      if (copyChunk.count > 0) this.#sendTo(peerId, copyChunk.bytes);
    }
    if (!this.#hasHadSubscribers) return;
    // Probe with an empty message first, to avoid encoding a copy for a node that is down.
    for (const peerId of this.#links.others()) {
      if (this.#feeds.has(peerId)) continue;
      const emptyMessage = Uint8Array.of(0);
      const isReachable = this.#sendTo(peerId, emptyMessage);
      if (isReachable) this.copyTo(peerId);
    }
  }

  /**
   * Sends a message, and returns whether that succeeded. A failure ends the peer's feed. A full message schedules
   * another `send`, because more may remain.
   */
  #sendTo(peerId: number, bytes: Uint8Array): boolean {
    const isSent = this.#links.send(peerId, { topic: RelayTopic.subscribers, parts: [bytes] });
    if (!isSent) this.forget(peerId);
    else if (bytes.length >= targetMessageBytes) this.#sendSoon();
    return isSent;
  }

  #sendSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.send();
    });
  }

  /** Consumes as many of `names` as fit in one message. Returns that message, and how many names it has. */
  #encodeNext(
    names: Iterator<Subscription>,
    { isFirst = false } = {},
  ): { readonly bytes: Uint8Array; readonly count: number } {
    const writer = new ByteWriter(64).u8(Number(isFirst));
    let count = 0;
    for (; writer.length < targetMessageBytes; count++) {
      const { done, value } = names.next();
      if (done) break;
      const [kind, name] = value;
      writer
        .u8(subscriptionKinds.indexOf(kind))
        .bytes(Buffer.from(name, 'latin1'))
        .varint(this.#subscriptions.count(kind, name));
    }
    return { bytes: writer.finish(), count };
  }
}
