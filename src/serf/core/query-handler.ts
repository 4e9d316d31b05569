import type { Random } from '#base';
import type { Timing } from './config.ts';
import type { MessageCodec } from './context.ts';
import type { EffectSink } from './effects.ts';
import { endpointOf } from './gossip.ts';
import { LamportClock } from './lamport.ts';
import { protocolMax, sameEndpoint } from './members.ts';
import type { Tags } from './message.ts';
import {
  type Endpoint,
  NodeState,
  type QueryFilter,
  QueryFlag,
  type QueryMessage,
  type QueryResponse,
} from './message.ts';
import { filtersMatch, PendingQueries, QueryBuffer } from './queries.ts';
import type { Roster } from './roster.ts';
import type { SerfQueues } from './serf-queues.ts';
import type { Swim } from './swim.ts';
import type { Timers } from './timers.ts';

export interface QueryRequest {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly filters: readonly QueryFilter[];
  readonly ack: boolean;
  readonly relayFactor: number;
  readonly timeoutMs: number;
}

export interface QueryHandlerSetup {
  readonly timing: Timing;
  readonly random: Random;
  readonly codec: MessageCodec;
  readonly queues: SerfQueues;
  readonly effects: EffectSink;
  readonly timers: Timers;
  readonly roster: Roster;
  readonly swim: Swim;
  readonly tags: () => Tags;
}

/**
 * Maximum number of received queries that can await a response. Further queries are still rebroadcast and acknowledged,
 * but are not delivered to the application.
 */
const maxAnswerableQueries = 4096;
/** The protocol version that introduced relaying. */
const relayVersion = 5;
const noFlags = 0;
const withoutChecksum = false;
const noBytes: Uint8Array = new Uint8Array(0);

/** Sends this member's queries, and rebroadcasts and responds to queries from other members. */
export class QueryHandler {
  readonly clock: LamportClock = new LamportClock();
  readonly #setup: QueryHandlerSetup;
  readonly #seenQueries: QueryBuffer;
  readonly #sentQueries = new PendingQueries();
  /** Received queries that can still be answered, keyed by `lTime:id`. */
  readonly #answerableQueries = new Map<string, QueryMessage>();

  constructor(setup: QueryHandlerSetup) {
    this.#setup = setup;
    this.#seenQueries = new QueryBuffer(setup.timing.queryBuffer);
  }

  /** `gossipIntervalMs · queryTimeoutMult · ceil(log10(n + 1))`, where n is the number of live members. */
  get defaultTimeoutMs(): number {
    const { timing, swim } = this.#setup;
    const aliveCount = swim.table.countUp();
    return timing.gossipIntervalMs * timing.queryTimeoutMult * Math.ceil(Math.log10(aliveCount + 1));
  }

  /** Drops queries with an earlier Lamport time from now on. */
  ignoreBefore(lTime: number): void {
    this.#seenQueries.ignoreBefore(lTime);
  }

  /** Builds a query message. Also used to compute the query's size. */
  build(request: QueryRequest, lTime: number, id: number): QueryMessage {
    const { self } = this.#setup.swim;
    const { name, payload, filters, relayFactor, timeoutMs } = request;
    return {
      type: 'query',
      lTime,
      id,
      origin: endpointOf(self),
      sourceNode: self.name,
      filters,
      flags: request.ack ? QueryFlag.ack : noFlags,
      relayFactor,
      timeoutMs,
      name,
      payload,
    };
  }

  /** Broadcasts a query. Returns its Lamport time and its random 31-bit ID, which together identify it. */
  send(request: QueryRequest): { readonly lTime: number; readonly id: number } {
    const { timers, effects, random } = this.#setup;
    const lTime = this.clock.next();
    const id = random.below(0x8000_0000);
    this.#sentQueries.open(lTime, id);
    timers.at(timers.nowMs + request.timeoutMs, () => {
      const wasOpen = this.#sentQueries.close(lTime);
      if (wasOpen) effects.event({ type: 'query-done', lTime, id });
    });
    // Treat the query as received, which both broadcasts it and lets this member respond.
    this.receive(this.build(request, lTime, id), undefined);
    return { lTime, id };
  }

  /** Stops accepting responses to a query that this member sent. */
  close(lTime: number): void {
    this.#sentQueries.close(lTime);
  }

  /**
   * Rebroadcasts a query that has not been seen before. If its filters match this member, sends an ack if one was
   * requested, and delivers the query. `raw` is its received encoding, or undefined for this member's own query.
   */
  receive(query: QueryMessage, raw: Uint8Array | undefined): void {
    const { queues, swim, timers, effects, tags } = this.#setup;
    const { lTime, id, flags } = query;
    this.clock.witness(lTime);
    if (!this.#seenQueries.add(query, this.clock.time)) return;
    if ((flags & QueryFlag.noBroadcast) === 0) queues.add(queues.queries, query, raw);
    if (!filtersMatch(query.filters, swim.self.name, tags())) return;
    if ((flags & QueryFlag.ack) !== 0) this.#sendResponse(query, QueryFlag.ack, noBytes);
    if (this.#answerableQueries.size >= maxAnswerableQueries) return;
    const key = `${lTime}:${id}`;
    const deadlineMs = timers.nowMs + query.timeoutMs;
    this.#answerableQueries.set(key, query);
    timers.at(deadlineMs, () => this.#answerableQueries.delete(key));
    effects.event({ type: 'query', query, deadlineMs });
  }

  /** Responds to a received query. Returns false if it has expired or was already answered. */
  respond(lTime: number, id: number, payload: Uint8Array): boolean {
    const key = `${lTime}:${id}`;
    const query = this.#answerableQueries.get(key);
    if (query === undefined) return false;
    this.#answerableQueries.delete(key);
    this.#sendResponse(query, noFlags, payload);
    return true;
  }

  receiveResponse(response: QueryResponse): void {
    const { lTime, id, from, payload } = response;
    const kind = this.#sentQueries.record(response);
    if (kind === 'ack') this.#setup.effects.event({ type: 'query-ack', lTime, id, from });
    else if (kind === 'response') this.#setup.effects.event({ type: 'query-response', lTime, id, from, payload });
  }

  #sendResponse(query: QueryMessage, flags: number, payload: Uint8Array): void {
    const { lTime, id, origin, relayFactor, sourceNode } = query;
    const { swim, effects } = this.#setup;
    const response: QueryResponse = { type: 'query-response', lTime, id, from: swim.self.name, flags, payload };
    if (sameEndpoint(origin, swim.self)) {
      this.receiveResponse(response);
      return;
    }
    effects.send(origin, [{ type: 'user', body: response }], withoutChecksum);
    if (relayFactor > 0) this.#relay(response, origin, sourceNode, relayFactor);
  }

  /**
   * Also sends a response through `relayFactor` random members, in case the direct datagram is lost. Does nothing if
   * the pool is too small or the wrapped response is too large.
   */
  #relay(response: QueryResponse, destination: Endpoint, destinationName: string, relayFactor: number): void {
    const { swim, effects, codec, timing } = this.#setup;
    if (swim.table.size < relayFactor + 1) return;
    const relay = { type: 'relay', destination, destinationName, response } as const;
    const message = { type: 'user', body: relay } as const;
    // The limit does not include the SWIM type byte.
    if (codec.sizeOf(message) - 1 > timing.queryResponseSizeBytes) return;
    const helpers = swim.table.sample(
      relayFactor,
      (record) =>
        record !== swim.self &&
        record.name !== destinationName &&
        record.state === NodeState.alive &&
        protocolMax(record) >= relayVersion,
    );
    for (const helper of helpers) effects.send(endpointOf(helper), [message], withoutChecksum);
  }
}
