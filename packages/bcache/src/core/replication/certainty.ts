// A node that has dropped hashed tombstones cannot tell on its own whether an old record is outdated. The sender can
// vouch for the record by reporting which updates it had seen.
//
// Example: a has filled k for ten seconds, and b has evicted a million keys meanwhile. Before the result, a sends its
// positions. They show that a has seen all updates that b has seen, except for the last three. b finds these three in
// its log, and none of them concerns k. So b knows of no version that a did not know, and keeps the result.

import { freedHash, keyHash, tagHash } from '../deletions/hashed-tombstones.js';
import { Prefixes } from '../memory/prefixes.js';
import { type Change, ChangeKind, prefixOf, prefixTag, unwrapForwarded } from '../record/change.js';
import type { Voucher } from '../store/merge.js';
import type { ReplicatorContext } from './context.js';
import { changesOf, type UpdateLog } from './log.js';
import { type PositionEntry, statusOf } from './message.js';
import type { LastPosition, Position } from './positions.js';
import { flush } from './send.js';

/** Maximum number of updates that one voucher reads from the log. Each takes about a microsecond. */
const maxUpdatesRead = 65_536;

/**
 * Returns a voucher for the records that a peer accepted after reaching these positions, or undefined if the peer does
 * not vouch for them. The caller must check the updates from the origin `except` itself.
 */
export function voucherOf(
  context: ReplicatorContext,
  entries: readonly PositionEntry[],
  except?: string,
): Voucher | undefined {
  const since = statusOf(entries)?.vouchesSince;
  if (since === undefined) return undefined;
  const { hashedTombstones } = context.store.deletions;
  let unseen: UnseenUpdates | undefined;
  let forgotten = -1;
  return (stamp) => {
    if (stamp < since) return undefined;
    unseen ??= new UnseenUpdates(entries, except);
    // A tombstone dropped since the last call may belong to an update that has not been read yet.
    if (forgotten !== hashedTombstones.forgotten) unseen.catchUp(context);
    forgotten = hashedTombstones.forgotten;
    return stamp > unseen.unknownUpTo ? unseen : undefined;
  };
}

/** The updates that this node has seen but a peer has not. */
class UnseenUpdates {
  /** The tombstone hashes of these updates. */
  readonly #hashes = new Set<number>();
  /**
   * The prefixes that these updates delete, across all namespaces. A freed namespace no longer knows its deleted
   * prefixes.
   */
  readonly #prefixes = new Prefixes();
  /** The highest dot of any update that could not be read from the log, or 0. */
  unknownUpTo = 0;
  /** For each origin, the last update that the peer has seen, or that was read. */
  readonly #done: Map<string, LastPosition>;
  readonly #except: string | undefined;
  #readCount = 0;

  constructor(entries: readonly PositionEntry[], except: string | undefined) {
    this.#done = new Map(entries.map((entry) => [entry.origin, entry]));
    this.#except = except;
  }

  /** Whether one of the updates is for a record's key, its tags, its prefixes or its namespace. */
  concerns({ space, key, tags }: Change): boolean {
    if (this.#hashes.has(keyHash(space, key)) || this.#hashes.has(freedHash(space))) return true;
    const isInvalidated = (tag: string): boolean => this.#hashes.has(tagHash(space, tag));
    return tags.some(isInvalidated) || this.#prefixes.some(key, (prefix) => isInvalidated(prefixTag(prefix)));
  }

  /** Reads the updates that the peer has not seen from the log. Any that are unavailable raise `unknownUpTo`. */
  catchUp(context: ReplicatorContext): void {
    if (this.unknownUpTo === Infinity) return;
    // Add this node's pending updates to the log first.
    flush(context);
    for (const [origin, { dot }] of context.positions.last())
      if (dot > (this.#done.get(origin)?.dot ?? 0)) this.#markUnreadable(dot);
    for (const [origin, dot] of context.positions.ahead())
      if (origin !== this.#except && dot > (this.#done.get(origin)?.dot ?? 0)) this.#markUnreadable(dot);
    for (const position of context.positions.all())
      if (position.origin !== this.#except) this.#add(context.log, position);
  }

  #add(log: UpdateLog, { origin, seen, latest, dot, early }: Position): void {
    const done = this.#done.get(origin) ?? { seen: 0, dot: 0 };
    if (early.size === 0 && dot <= done.dot) return;
    this.#readCount += Math.max(0, latest - done.seen);
    if (this.#readCount > maxUpdatesRead) {
      this.#markUnreadable(Infinity);
      return;
    }
    const logged = new Set<number>();
    for (const batch of log.range(origin, done.seen + 1, latest, Infinity)) {
      let sequence = batch.first - 1;
      for (const change of changesOf(batch)) {
        if (++sequence <= done.seen) continue;
        logged.add(sequence);
        this.#hashes.add(hashOf(change));
        const prefix = change.kind === ChangeKind.invalidate ? prefixOf(change.key) : undefined;
        if (prefix !== undefined) this.#prefixes.add(prefix);
      }
    }
    for (let sequence = done.seen + 1; sequence <= latest; sequence++)
      if (!logged.has(sequence)) this.#markUnreadable(sequence <= seen ? dot : (early.get(sequence) ?? 0));
    if (dot > done.dot) this.#done.set(origin, { seen, dot });
  }

  #markUnreadable(dot: number): void {
    this.unknownUpTo = Math.max(this.unknownUpTo, dot);
  }
}

function hashOf({ kind, space, key }: Change): number {
  if (kind === ChangeKind.clear) return freedHash(space);
  return kind === ChangeKind.invalidate ? tagHash(space, key) : keyHash(space, key);
}

/** The highest dot up to which a peer with these positions has seen every update that this node has seen. */
export function dotSharedWith(context: ReplicatorContext, entries: readonly PositionEntry[]): number {
  flush(context);
  const ofPeer = new Map<string, LastPosition>(entries.map((entry) => [entry.origin, entry]));
  const { positions, log } = context;
  const live = Array.from(positions.all(), ({ origin, latest }) => [origin, { seen: latest }] as const);
  let shared = Infinity;
  for (const [origin, own] of [...live, ...positions.last()]) {
    const { seen, dot } = ofPeer.get(origin) ?? { seen: 0, dot: 0 };
    if (own.seen <= seen) continue;
    const [batch] = log.range(origin, seen + 1, seen + 1, Infinity);
    const missed = batch && [...changesOf(batch)][seen + 1 - batch.first];
    shared = Math.min(shared, missed === undefined ? dot : unwrapForwarded(missed).dot - 1);
  }
  return shared;
}
