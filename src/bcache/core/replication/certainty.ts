// A node that has dropped hashed tombstones cannot tell on its own whether an old record is outdated. The sender can
// vouch for the record by reporting which updates it had seen.
//
// A position counts the updates seen from one origin (one run of a node). A dot is an update's issue time. A voucher is
// a function built from the sender's positions. Given a record's stamp (the time of its write), it returns the updates
// that the sender had not seen, or undefined if they cannot be determined.
//
// Example: node A spends ten seconds loading a value for key k, while node B evicts a million keys. Before A sends the
// value, it sends its positions. They show that A has seen all updates that B has seen, except for the last three. B
// finds these three in its log, and none of them concerns k. B therefore knows of no version that A did not know, and
// keeps the value.

import { freedNamespaceHash, keyHash, tagHash } from '../deletions/hashed-tombstones.ts';
import { Prefixes } from '../memory/prefixes.ts';
import { type Change, ChangeKind, prefixOf, prefixTag, unwrapForwarded } from '../record/change.ts';
import type { Voucher } from '../store/merge.ts';
import type { ReplicatorContext } from './context.ts';
import { changesOf, type UpdateLog } from './log.ts';
import { type PositionEntry, statusOf } from './message.ts';
import type { FinalPosition, Position } from './positions.ts';
import { flush } from './send.ts';

/** Maximum number of updates that one voucher reads from the log. Each takes about a microsecond. */
const maxUpdatesRead = 65_536;
const noByteLimit = Infinity;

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
  context: ReplicatorContext,
  entries: readonly PositionEntry[],
  { excludedOrigin, minStamp = statusOf(entries)?.vouchesSince }: VoucherOptions = {},
): Voucher | undefined {
  if (minStamp === undefined) return undefined;
  const { hashedTombstones } = context.store.deletions;
  let unseen: UnseenUpdates | undefined;
  // -1 makes the first call read the log.
  let lastForgottenCount = -1;
  return (stamp) => {
    if (stamp < minStamp) return undefined;
    unseen ??= new UnseenUpdates(entries, excludedOrigin);
    // A tombstone dropped since the last call may belong to an update that has not been read yet.
    if (lastForgottenCount !== hashedTombstones.forgotten) unseen.catchUp(context);
    lastForgottenCount = hashedTombstones.forgotten;
    return stamp > unseen.unknownUpTo ? unseen : undefined;
  };
}

/** The updates that this node has seen but a peer has not. `catchUp` reads them from the log. */
class UnseenUpdates {
  /** The tombstone hashes of these updates. */
  readonly #hashes = new Set<number>();
  /**
   * The prefixes that these updates delete, across all namespaces. A freed namespace no longer knows its deleted
   * prefixes.
   */
  readonly #prefixes = new Prefixes();
  /** The highest dot of any update that could not be read from the log, or 0. Infinity after `maxUpdatesRead`. */
  unknownUpTo = 0;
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

  /** Reads the updates that the peer has not seen from the log. Any that are unavailable raise `unknownUpTo`. */
  catchUp(context: ReplicatorContext): void {
    if (this.unknownUpTo === Infinity) return;
    // Add this node's pending updates to the log first.
    flush(context);
    // The log has neither the updates of departed origins (`last`), nor the records that arrived outside their
    // sequence (`ahead`).
    for (const [origin, { dot }] of context.positions.last())
      if (dot > (this.#readPositions.get(origin)?.dot ?? 0)) this.#markUnreadable(dot);
    for (const [origin, dot] of context.positions.ahead())
      if (origin !== this.#excludedOrigin && dot > (this.#readPositions.get(origin)?.dot ?? 0))
        this.#markUnreadable(dot);
    for (const position of context.positions.all())
      if (position.origin !== this.#excludedOrigin) this.#readUpdates(context.log, position);
  }

  /** Collects the hashes and deleted prefixes of one origin's unread updates. */
  #readUpdates(log: UpdateLog, { origin, seen, latest, dot, early }: Position): void {
    const readPosition = this.#readPositions.get(origin) ?? { seen: 0, dot: 0 };
    if (early.size === 0 && dot <= readPosition.dot) return;
    this.#readCount += Math.max(0, latest - readPosition.seen);
    if (this.#readCount > maxUpdatesRead) {
      this.#markUnreadable(Infinity);
      return;
    }
    const loggedSequences = new Set<number>();
    for (const batch of log.range(origin, readPosition.seen + 1, latest, noByteLimit)) {
      let nextSequence = batch.first;
      for (const change of changesOf(batch)) {
        const sequence = nextSequence++;
        if (sequence <= readPosition.seen) continue;
        loggedSequences.add(sequence);
        this.#hashes.add(hashOf(change));
        const prefix = change.kind === ChangeKind.invalidate ? prefixOf(change.key) : undefined;
        if (prefix !== undefined) this.#prefixes.add(prefix);
      }
    }
    // Account for updates that are not in the log. Up to `seen`, the position's dot is an upper bound. After that, only
    // the updates that arrived early matter, because this node has not seen the others.
    for (let sequence = readPosition.seen + 1; sequence <= latest; sequence++)
      if (!loggedSequences.has(sequence)) this.#markUnreadable(sequence <= seen ? dot : (early.get(sequence) ?? 0));
    if (dot > readPosition.dot) this.#readPositions.set(origin, { seen, dot });
  }

  #markUnreadable(dot: number): void {
    this.unknownUpTo = Math.max(this.unknownUpTo, dot);
  }
}

/** Returns the hash under which a tombstone for this update would be stored. */
function hashOf({ kind, space, key }: Change): number {
  if (kind === ChangeKind.clear) return freedNamespaceHash(space);
  return kind === ChangeKind.invalidate ? tagHash(space, key) : keyHash(space, key);
}

/**
 * Returns the highest dot (issue time) up to which a peer with these positions has seen every update that this node has
 * seen. Flushes this node's pending updates first.
 */
export function computeSharedDot(context: ReplicatorContext, entries: readonly PositionEntry[]): number {
  flush(context);
  const peerPositions = new Map<string, FinalPosition>(entries.map((entry) => [entry.origin, entry]));
  const { positions, log } = context;
  const livePositions = Array.from(positions.all(), ({ origin, latest }) => [origin, { seen: latest }] as const);
  let sharedDot = Infinity;
  for (const [origin, localPosition] of [...livePositions, ...positions.last()]) {
    const { seen, dot } = peerPositions.get(origin) ?? { seen: 0, dot: 0 };
    if (localPosition.seen <= seen) continue;
    const [batch] = log.range(origin, seen + 1, seen + 1, noByteLimit);
    const firstMissedChange = batch && [...changesOf(batch)][seen + 1 - batch.first];
    // If the first missed update has left the log, fall back to the last update that the peer has seen.
    sharedDot = Math.min(sharedDot, firstMissedChange === undefined ? dot : unwrapForwarded(firstMissedChange).dot - 1);
  }
  return sharedDot;
}
