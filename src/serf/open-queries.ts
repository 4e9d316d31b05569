import { utf8 } from '#base';
import type { SerfEvent } from './core/effects.ts';
import { SerfError } from './errors.ts';
import { QueryHandle, type QueryOptions, toQueryFilters } from './query.ts';
import type { RunningNode } from './running-node.ts';

/** The relay factor is one byte on the wire. */
const maxRelayFactor = 255;

/** An event for a query's handle: an ack, a response, or the end of the query. */
type QueryEvent = Extract<SerfEvent, { type: 'query-ack' | 'query-response' | 'query-done' }>;

/** Tracks the queries that this member has sent and that are still awaiting responses. */
export class OpenQueries {
  readonly #maxBytes: number;
  readonly #handles = new Map<string, QueryHandle>();

  /** `maxBytes` limits the encoded size of a query. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Validates and broadcasts a query. Returns the handle that yields its acks and responses. */
  send({ core, driver }: RunningNode, name: string, payload: Uint8Array | string, options: QueryOptions): QueryHandle {
    const { filters, timeoutMs = core.defaultQueryTimeoutMs, ack = false, relayFactor = 0 } = options;
    if (!Number.isInteger(relayFactor) || relayFactor < 0 || relayFactor > maxRelayFactor)
      throw new TypeError(`relayFactor must be an integer from 0 to ${maxRelayFactor}, got ${relayFactor}`);
    if (!(timeoutMs > 0)) throw new TypeError(`timeoutMs must be a positive number, got ${timeoutMs}`);
    const bytes = typeof payload === 'string' ? utf8(payload) : new Uint8Array(payload);
    const request = { name, payload: bytes, filters: toQueryFilters(filters), ack, relayFactor, timeoutMs };
    const size = core.sizeOfQuery(request);
    if (size > this.#maxBytes)
      throw new SerfError('too-large', `query ${name} is ${size} bytes; the limit is ${this.#maxBytes}`);
    // A placeholder until the core assigns the id below.
    let queryId = { lTime: 0, id: 0 };
    const handle = new QueryHandle(() => {
      this.#handles.delete(keyOf(queryId));
      core.closeQuery(queryId.lTime);
    });
    // This member may respond to its own query. Register the handle inside `driver.run`, before events are delivered.
    driver.run((_, nowMs) => {
      queryId = core.query(nowMs, request);
      this.#handles.set(keyOf(queryId), handle);
    });
    return handle;
  }

  onEvent(event: QueryEvent): void {
    const handle = this.#handles.get(keyOf(event));
    switch (event.type) {
      case 'query-ack':
        handle?.push({ type: 'ack', from: event.from });
        break;
      case 'query-response':
        handle?.push({ type: 'response', from: event.from, payload: event.payload });
        break;
      case 'query-done':
        handle?.finish();
        this.#handles.delete(keyOf(event));
    }
  }

  /** Ends all queries, because this member has stopped. */
  finish(): void {
    for (const handle of this.#handles.values()) handle.finish();
    this.#handles.clear();
  }
}

/** A query is identified by its Lamport time together with its id. */
function keyOf({ lTime, id }: { readonly lTime: number; readonly id: number }): string {
  return `${lTime}:${id}`;
}
