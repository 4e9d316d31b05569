import type { QueryFilter, QueryMessage } from './core/message.ts';
import { SerfError } from './errors.ts';

/** Options of a query to the pool. */
export interface QueryOptions {
  /** Selects the members that receive the query. All filters must match. Default: all members. */
  readonly filters?: {
    /** Only members with these names. */
    readonly nodes?: readonly string[];
    /** Only members whose tags have these values. */
    readonly tags?: Readonly<Record<string, string>>;
  };
  /**
   * Timeout for responses, in milliseconds. Default `gossipIntervalMs · queryTimeoutMult · ceil(log10(n + 1))` for `n`
   * members.
   */
  readonly timeoutMs?: number;
  /** Whether each receiver sends an ack immediately. Default false. */
  readonly ack?: boolean;
  /** Number of other members through which each response is also sent, 0 to 255. Default 0. */
  readonly relayFactor?: number;
}

export interface QueryAck {
  readonly type: 'ack';
  readonly from: string;
}

export interface QueryAnswer {
  readonly type: 'response';
  readonly from: string;
  readonly payload: Uint8Array;
}

/**
 * The acks and responses to a query, at most one of each per member. Can be iterated once. Ends at the timeout, after
 * `close()`, or when the loop exits. Unread items are buffered; the buffer is bounded by the number of members.
 */
export class QueryHandle implements AsyncIterableIterator<QueryAck | QueryAnswer> {
  readonly #unreadItems: (QueryAck | QueryAnswer)[] = [];
  readonly #onClose: () => void;
  /** Resumes a `next()` call that is waiting for an item. */
  #wake: (() => void) | undefined;
  #isClosed = false;

  constructor(onClose: () => void) {
    this.#onClose = onClose;
  }

  /** Ends the query. */
  close(): void {
    if (this.#isClosed) return;
    this.#onClose();
    this.finish();
  }

  async next(): Promise<IteratorResult<QueryAck | QueryAnswer, undefined>> {
    for (;;) {
      const value = this.#unreadItems.shift();
      if (value !== undefined) return { done: false, value };
      if (this.#isClosed) return { done: true, value: undefined };
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  return(): Promise<IteratorResult<QueryAck | QueryAnswer, undefined>> {
    this.close();
    this.#unreadItems.length = 0;
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** @internal Delivers an ack or a response to the iterator. */
  push(item: QueryAck | QueryAnswer): void {
    if (this.#isClosed) return;
    this.#unreadItems.push(item);
    this.#wake?.();
  }

  /** @internal Ends the iteration after the unread items. Unlike `close`, it does not call `onClose`. */
  finish(): void {
    this.#isClosed = true;
    this.#wake?.();
  }
}

/** A query from another member. */
export interface IncomingQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The name of the sender. */
  readonly from: string;
  /** The query's Lamport time. */
  readonly lTime: number;
  /** How long the sender waits, in milliseconds from when the query was received. */
  readonly timeoutMs: number;
  /**
   * Sends the response. Can be called once. Throws a `SerfError`: `too-large` above `queryResponseSizeBytes`, `timeout`
   * if the sender is no longer waiting or has already been answered.
   */
  respond(payload: Uint8Array): void;
}

/** Wraps a query for the application. `trySend` returns false if the query has expired or already has a response. */
export function createIncomingQuery(query: QueryMessage, trySend: (payload: Uint8Array) => boolean): IncomingQuery {
  const { name, payload, sourceNode: from, lTime, timeoutMs } = query;
  return {
    name,
    payload,
    from,
    lTime,
    timeoutMs,
    respond(response) {
      if (!trySend(response))
        throw new SerfError('timeout', `query ${name} from ${from} has expired or was already answered`);
    },
  };
}

export function toQueryFilters(filters: QueryOptions['filters']): QueryFilter[] {
  const list: QueryFilter[] = [];
  if (filters?.nodes !== undefined && filters.nodes.length > 0) list.push({ kind: 'nodes', names: filters.nodes });
  for (const [tag, expression] of Object.entries(filters?.tags ?? {})) list.push({ kind: 'tag', tag, expression });
  return list;
}
