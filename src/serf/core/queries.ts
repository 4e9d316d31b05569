import { type QueryFilter, QueryFlag, type QueryMessage, type QueryResponse, type Tags } from './message.ts';

/** Maximum number of queries remembered per Lamport time. */
const maxIdsPerSlot = 1024;

/** Remembers the queries of the latest Lamport times, to detect duplicates. A ring buffer indexed by Lamport time. */
export class QueryBuffer {
  readonly #slots: ({ readonly lTime: number; readonly ids: Set<number> } | undefined)[];
  /** Queries with an earlier Lamport time are ignored. */
  #minLTime = 0;

  constructor(size: number) {
    this.#slots = new Array<undefined>(size).fill(undefined);
  }

  ignoreBefore(lTime: number): void {
    this.#minLTime = Math.max(this.#minLTime, lTime);
  }

  /**
   * Records a query for deduplication. Returns false if it is a duplicate, is too old, or exceeds the limit.
   * `clockTime` is the local Lamport time, which must already be advanced past the query's.
   */
  add(query: QueryMessage, clockTime: number): boolean {
    const size = this.#slots.length;
    if (query.lTime < this.#minLTime) return false;
    // The query is older than anything the buffer covers, so it cannot be told from a duplicate.
    if (clockTime > size && query.lTime < clockTime - size) return false;
    const index = query.lTime % size;
    const slot = this.#slots[index];
    if (slot === undefined || slot.lTime !== query.lTime) {
      this.#slots[index] = { lTime: query.lTime, ids: new Set([query.id]) };
      return true;
    }
    if (slot.ids.has(query.id) || slot.ids.size >= maxIdsPerSlot) return false;
    slot.ids.add(query.id);
    return true;
  }
}

/**
 * Whether all filters of a query match a member with this name and these tags. Serf's agent reads a tag filter as a
 * regular expression. Here it is plain text, so that no peer can send one that takes long.
 */
export function filtersMatch(filters: readonly QueryFilter[], name: string, tags: Tags): boolean {
  return filters.every((filter) => {
    if (filter.kind === 'nodes') return filter.names.includes(name);
    if (filter.kind === 'tag') return filter.expression === tags.get(filter.tag);
    return false;
  });
}

interface PendingQuery {
  readonly id: number;
  readonly acks: Set<string>;
  readonly responses: Set<string>;
}

/**
 * Maximum number of acks, and of responses, per local query. The limit is needed because sender names can be forged.
 */
const maxResponders = 65_536;

/** The queries of this member that still accept responses. */
export class PendingQueries {
  readonly #byLTime = new Map<number, PendingQuery>();

  get size(): number {
    return this.#byLTime.size;
  }

  open(lTime: number, id: number): void {
    this.#byLTime.set(lTime, { id, acks: new Set(), responses: new Set() });
  }

  /** Stops accepting responses to a query. Returns whether it was still open. */
  close(lTime: number): boolean {
    return this.#byLTime.delete(lTime);
  }

  /**
   * Records a response and returns its kind. Returns undefined for a duplicate, or if the query is closed or has too
   * many responders.
   */
  record(response: QueryResponse): 'ack' | 'response' | undefined {
    const pending = this.#byLTime.get(response.lTime);
    if (pending === undefined || pending.id !== response.id) return undefined;
    const isAck = (response.flags & QueryFlag.ack) !== 0;
    const responders = isAck ? pending.acks : pending.responses;
    if (responders.has(response.from) || responders.size >= maxResponders) return undefined;
    responders.add(response.from);
    return isAck ? 'ack' : 'response';
  }
}
