import { QueueMap } from '#base';
import type { IncomingQuery } from '../query.ts';

/** Assigns IDs to the queries forwarded to RPC clients, so that a client can say which query it is responding to. */
export class QueryRegistry {
  static readonly #maxQueries = 4096;
  readonly #byId = new QueueMap<number, IncomingQuery>();
  readonly #idByQuery = new WeakMap<IncomingQuery, number>();
  #nextId = 1;

  /** Returns the query's ID, assigning one if the query is new. */
  register(query: IncomingQuery): number {
    const existingId = this.#idByQuery.get(query);
    if (existingId !== undefined) return existingId;
    const id = this.#nextId++;
    this.#idByQuery.set(query, id);
    this.#byId.set(id, query);
    // Removes the oldest query, which has most likely expired.
    if (this.#byId.size > QueryRegistry.#maxQueries) this.#byId.delete(this.#byId.oldestKey()!);
    return id;
  }

  get(id: number): IncomingQuery | undefined {
    return this.#byId.get(id);
  }
}
