import { ArgumentError, redactKey } from '#base';
import type { Space } from '../core/memory/space.ts';
import { type Change, ChangeKind, maxTags } from '../core/record/change.ts';
import {
  addToPart,
  type Counter,
  decodeCounterTags,
  encodeCounterTags,
  expiryRange,
  isCounter,
  mergeCounters,
  partId,
  totalOf,
  withoutExpiredParts,
} from '../core/record/counter.ts';
import type { Stored } from '../core/record/entry.ts';
import { compareVersions, rankOf } from '../core/record/version.ts';
import type { Replicator } from '../core/replication/replicator.ts';
import { toCounter } from '../core/store/counters.ts';
import type { LocalStore } from '../core/store/store.ts';
import { detachedCopy } from '../value/own-text.ts';

/** Maximum number of parts of a counter. A record has space for 1,024 tags. */
const maxParts = 500;

/**
 * A node writes its increments to the second tier within this time. Until then, a counter read from there may be
 * missing some.
 */
const tierWriteDelayMs = 10_000;

/** The parts of a `Replica` that its counters need. */
interface CountingHost {
  readonly store: LocalStore;
  readonly replicator: Replicator;
  encode(total: number): Uint8Array;
  /** Returns undefined if the application's codec cannot decode the value. */
  decode(bytes: Uint8Array): Stored | undefined;
  /** Sends a change that is already stored to the second tier and the peers. */
  announce(change: Change): void;
  mergeAndPublish(change: Change): void;
}

/** Issues a node's counter records: its increments, and the counters that it reads from the second tier. */
export class Counting {
  readonly #host: CountingHost;

  constructor(host: CountingHost) {
    this.#host = host;
  }

  /**
   * Adds to a counter and returns its total. The counter starts from the key's current number, or from 0, and `ttlMs`
   * applies only to a new counter. Returns undefined and changes nothing if the key holds a non-numeric value or the
   * total would leave the safe integer range.
   */
  increment(space: Space, key: string, by: number, ttlMs: number): number | undefined {
    const { store, replicator } = this.#host;
    const state = store.counters.read(space, key);
    if (state === undefined) return undefined;
    const stamp = replicator.stamp();
    const isNew = state.counter.parts.size === 0;
    const newExpiresAtMs = ttlMs === Infinity ? 0 : Math.max(1, Math.ceil(replicator.nowMs + ttlMs));
    const partExpiresAtMs = isNew ? newExpiresAtMs : expiryRange(state.counter).lastMs;
    const rank = rankOf(replicator.origin);
    // If there are too many parts, replace them all with a single part that holds their sum.
    const shouldCompact = state.counter.parts.size >= maxParts;
    const counter = shouldCompact ? { floor: { stamp, rank }, parts: new Map() } : state.counter;
    const compactedTotal = shouldCompact ? totalOf(state.counter) : 0;
    // Each node adds to its own part of a counter, identified by the stamp at which it began and the node's rank.
    const hasOwnPart = !shouldCompact && state.counter.parts.has(partId(state.begun, rank));
    const partStartStamp = hasOwnPart ? state.begun : stamp;
    const updatedCounter = addToPart(
      counter,
      partId(partStartStamp, rank),
      by + compactedTotal,
      stamp,
      partExpiresAtMs,
    );
    const total = totalOf(updatedCounter);
    if (!(Math.abs(total) <= Number.MAX_SAFE_INTEGER)) return undefined;
    const version = {
      stamp,
      dot: stamp,
      origin: replicator.origin,
      tags: encodeCounterTags(updatedCounter, state.tags),
    };
    const record = { kind: ChangeKind.set, space: space.name, key: detachedCopy(key), ...version };
    const change = {
      ...record,
      expiresAtMs: expiryRange(updatedCounter).lastMs,
      graceMs: 0,
      value: this.#host.encode(total),
    };
    if (change.tags.length > maxTags)
      throw new ArgumentError(
        `cannot increment '${redactKey(key)}', because its tags and partial counts exceed the limit of ${maxTags}; set it with fewer tags`,
      );
    store.requireRoomFor(space);
    store.counters.write(space, change, updatedCounter, partStartStamp);
    this.#host.announce(change);
    return total;
  }

  /**
   * Returns a record from the second tier as a counter's record, if it is one or if this node holds a counter that it
   * must be merged with.
   */
  asCounterRecord(record: Change): Change | undefined {
    const { store } = this.#host;
    const slot = store.entries.findFresh(store.space(record.space), record.key);
    const isCounted = isCounter(record.tags) || (slot >= 0 && store.counters.has(slot));
    const counter = isCounted ? this.#counterOf(record) : undefined;
    return counter && { ...record, tags: encodeCounterTags(counter, record.tags) };
  }

  /**
   * Interprets a record as a counter. A plain number also qualifies, and so does a deletion, which has only a floor.
   * Returns undefined for other values.
   */
  #counterOf(record: Change): Counter | undefined {
    if (isCounter(record.tags)) return decodeCounterTags(record.tags);
    if (record.kind === ChangeKind.delete) return toCounter({ ...record, value: undefined });
    const value = record.value.length > 0 ? this.#host.decode(record.value)?.value : undefined;
    return typeof value === 'number' ? toCounter({ ...record, value }) : undefined;
  }

  /** Merges the parts of two counter records for the same key. */
  join(change: Change, other: Change): Change {
    const otherCounter = this.#counterOf(other);
    if (otherCounter === undefined) return change;
    const newer = compareVersions(change, other) < 0 ? other : change;
    const counter = withoutExpiredParts(
      mergeCounters(decodeCounterTags(change.tags), otherCounter),
      this.#host.replicator.nowMs,
    );
    const tags = encodeCounterTags(counter, [...new Set([...change.tags, ...other.tags])]);
    return {
      ...newer,
      kind: ChangeKind.set,
      tags,
      value: this.#host.encode(totalOf(counter)),
      expiresAtMs: expiryRange(counter).lastMs,
    };
  }

  /** Merges a counter's parts from the second tier, and replicates them. */
  recover(record: Change): Stored | undefined {
    const { store, replicator } = this.#host;
    const { entries } = store;
    this.#host.mergeAndPublish({ ...record, dot: replicator.stamp(), origin: replicator.origin });
    const slot = entries.findFresh(store.space(record.space), record.key);
    if (slot < 0) return undefined;
    // Mark the counter as having all its parts, unless peers may still be writing theirs to the second tier.
    entries.complete(slot, replicator.hasPeers ? tierWriteDelayMs : 0);
    return entries.storedAt(slot);
  }
}
