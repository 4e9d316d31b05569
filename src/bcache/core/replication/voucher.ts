// A node that has dropped tombstones cannot tell whether an old record is outdated. The record's sender could tell when it
// wrote the record. So the sender reports which updates it had seen, and the receiver checks only the updates after those.
//
// Example: a spends ten seconds loading k, while b evicts a million keys. Before a sends the value, it reports that it has
// seen all but three of b's updates. b finds these three in its log. None of them concerns k, so b keeps the value.
//
// The functions in this file change nothing. docs/design/bcache.md defines the terms.

import { freedNamespaceHash, keyHash, tagHash } from '../deletions/hashed-tombstones.ts';
import { Prefixes } from '../memory/prefixes.ts';
import { type Change, ChangeKind, prefixOf, prefixTag, unwrapForwarded } from '../record/change.ts';
import type { Voucher } from '../store/merge.ts';
import type { ReplicatorContext } from './context.ts';
import { changesOf } from './log.ts';
import { type PositionEntry, statusOf } from './message.ts';
import type { FinalPosition, Position } from './positions.ts';

/** What this node knows about the updates that it has seen. */
type History = Pick<ReplicatorContext, 'positions' | 'log' | 'own' | 'outbox'>;

/** Maximum number of updates that one voucher reads. Each takes about a microsecond. */
const maxUpdatesRead = 65_536;
const nothingSeen: FinalPosition = { seen: 0, dot: 0 };

interface VoucherOptions {
  /** An origin whose updates the caller checks itself. */
  readonly excludedOrigin?: string | undefined;
  /** The lowest stamp that the voucher covers. Defaults to what the peer has stated. */
  readonly minStamp?: number | undefined;
}

/**
 * Returns a voucher for the records that a peer accepted after reaching these positions, or undefined if the peer does
 * not vouch for them.
 */
export function createVoucher(
  node: History & Pick<ReplicatorContext, 'store'>,
  entries: readonly PositionEntry[],
  { excludedOrigin, minStamp = statusOf(entries)?.vouchesSince }: VoucherOptions = {},
): Voucher | undefined {
  if (minStamp === undefined) return undefined;
  const { hashedTombstones } = node.store.deletions;
  let unseen: UnseenUpdates | undefined;
  let forgottenAtLastRead: number | undefined;
  return (stamp) => {
    if (stamp < minStamp) return undefined;
    unseen ??= new UnseenUpdates(entries, excludedOrigin);
    // A tombstone dropped since the last call may belong to an update that has not been read yet.
    if (forgottenAtLastRead !== hashedTombstones.forgotten) unseen.catchUp(node);
    forgottenAtLastRead = hashedTombstones.forgotten;
    return stamp > unseen.unknownUpTo ? unseen : undefined;
  };
}

/** Returns the highest dot up to which a peer with these positions has seen every update that this node has seen. */
export function computeSharedDot(history: History, entries: readonly PositionEntry[]): number {
  const peerPositions = new Map<string, FinalPosition>(entries.map((entry) => [entry.origin, entry]));
  const livePositions = Array.from(
    history.positions.all(),
    ({ origin, latest }) => [origin, { seen: latest }] as const,
  );
  let sharedDot = Infinity;
  for (const [origin, localPosition] of [...livePositions, ...history.positions.last()]) {
    const { seen, dot } = peerPositions.get(origin) ?? nothingSeen;
    if (localPosition.seen <= seen) continue;
    const firstMissed = readUpdates(history, origin, seen + 1, seen + 1).get(seen + 1);
    // If the first missed update has left the log, fall back to the last update that the peer has seen.
    sharedDot = Math.min(sharedDot, firstMissed === undefined ? dot : unwrapForwarded(firstMissed).dot - 1);
  }
  return sharedDot;
}

/** The updates that this node has seen but a peer has not. */
class UnseenUpdates {
  /** The highest dot of any such update that could not be read, or 0. Infinity after `maxUpdatesRead`. */
  unknownUpTo = 0;
  /** The hashes of the keys, tags and namespaces that the updates change. */
  readonly #hashes = new Set<number>();
  /** The prefixes that they delete, across all namespaces. A freed namespace no longer knows its deleted prefixes. */
  readonly #prefixes = new Prefixes();
  /** For each origin, the last update that the peer has seen, or that was read. */
  readonly #readPositions: Map<string, FinalPosition>;
  readonly #excludedOrigin: string | undefined;
  #readCount = 0;

  constructor(entries: readonly PositionEntry[], excludedOrigin: string | undefined) {
    this.#readPositions = new Map(entries.map((entry) => [entry.origin, entry]));
    this.#excludedOrigin = excludedOrigin;
  }

  /** Whether one of the updates is for a record's key, its tags, its prefixes or its namespace. */
  concerns({ space, key, tags }: Change): boolean {
    if (this.#hashes.has(keyHash(space, key)) || this.#hashes.has(freedNamespaceHash(space))) return true;
    const isInvalidated = (tag: string): boolean => this.#hashes.has(tagHash(space, tag));
    return tags.some(isInvalidated) || this.#prefixes.some(key, (prefix) => isInvalidated(prefixTag(prefix)));
  }

  /** Adds the updates since the last call. Any that are unavailable raise `unknownUpTo`. */
  catchUp(history: History): void {
    if (this.unknownUpTo === Infinity) return;
    const { positions } = history;
    const isUnread = (origin: string, dot: number): boolean => dot > (this.#readPositions.get(origin)?.dot ?? 0);
    // The log has neither the updates of departed origins, nor the records that arrived outside their sequence.
    for (const [origin, { dot }] of positions.last()) if (isUnread(origin, dot)) this.#markUnknown(dot);
    for (const [origin, dot] of positions.ahead())
      if (origin !== this.#excludedOrigin && isUnread(origin, dot)) this.#markUnknown(dot);
    for (const position of positions.all()) if (position.origin !== this.#excludedOrigin) this.#add(history, position);
  }

  #add(history: History, { origin, seen, latest, dot, early }: Position): void {
    const read = this.#readPositions.get(origin) ?? nothingSeen;
    if (early.size === 0 && dot <= read.dot) return;
    this.#readCount += Math.max(0, latest - read.seen);
    if (this.#readCount > maxUpdatesRead) {
      this.#markUnknown(Infinity);
      return;
    }
    const updates = readUpdates(history, origin, read.seen + 1, latest);
    for (let sequence = read.seen + 1; sequence <= latest; sequence++) {
      const change = updates.get(sequence);
      if (change !== undefined) this.#note(change);
      // Up to `seen`, the position's dot is an upper bound. After that, this node has seen only the early updates.
      else this.#markUnknown(sequence <= seen ? dot : (early.get(sequence) ?? 0));
    }
    if (dot > read.dot) this.#readPositions.set(origin, { seen, dot });
  }

  #note({ kind, space, key }: Change): void {
    if (kind === ChangeKind.clear) this.#hashes.add(freedNamespaceHash(space));
    else this.#hashes.add(kind === ChangeKind.invalidate ? tagHash(space, key) : keyHash(space, key));
    const prefix = kind === ChangeKind.invalidate ? prefixOf(key) : undefined;
    if (prefix !== undefined) this.#prefixes.add(prefix);
  }

  #markUnknown(dot: number): void {
    this.unknownUpTo = Math.max(this.unknownUpTo, dot);
  }
}

/** Returns an origin's updates from `first` to `last` by their number, as far as this node has them. It may add others. */
function readUpdates({ log, own, outbox }: History, origin: string, first: number, last: number): Map<number, Change> {
  const batches = [...log.range(origin, first, last, /* maxBytes */ Infinity)];
  // This node's updates enter the log only when they are sent.
  if (origin === own.origin && outbox.count > 0) batches.push(outbox.peek(origin, own.seen));
  const updates = new Map<number, Change>();
  for (const batch of batches) {
    let sequence = batch.first;
    for (const change of changesOf(batch)) updates.set(sequence++, change);
  }
  return updates;
}
