import type { MessageCodec, SwimDelegate } from './context.ts';
import type { EffectSink } from './effects.ts';
import { endpointOf } from './gossip.ts';
import type { Intents } from './intents.ts';
import type { NodeRecord } from './members.ts';
import type { Alive, Relay, SerfMessage, SwimMessage, Tags } from './message.ts';
import type { QueryHandler } from './query-handler.ts';
import type { Roster } from './roster.ts';
import type { SerfQueues } from './serf-queues.ts';
import type { Timers } from './timers.ts';
import type { UserEvents } from './user-events.ts';

export interface SerfDelegateSetup {
  readonly name: string;
  readonly timers: Timers;
  readonly codec: MessageCodec;
  readonly effects: EffectSink;
  readonly queues: SerfQueues;
  readonly roster: Roster;
  readonly intents: Intents;
  readonly events: UserEvents;
  /** A getter, because the SWIM layer reports to this object and is created before the query handler. */
  readonly queries: () => QueryHandler;
  /** Reads a member's start time from its tags. Returns undefined if they do not contain it. */
  readonly startOf: (tags: Tags) => number | undefined;
}

/** Receives the callbacks of the SWIM membership layer, and dispatches them to the components of the Serf layer. */
export class SerfDelegate implements SwimDelegate {
  readonly #setup: SerfDelegateSetup;
  /** Number of relayed responses. */
  relays = 0;

  constructor(setup: SerfDelegateSetup) {
    this.#setup = setup;
  }

  onAlive(record: NodeRecord): void {
    const { roster, codec, timers } = this.#setup;
    roster.alive(record, codec.decodeTags(record.meta), timers.nowMs);
  }

  onUpdate(record: NodeRecord): void {
    const { roster, codec } = this.#setup;
    roster.update(record, codec.decodeTags(record.meta));
  }

  onDead(record: NodeRecord): void {
    this.#setup.roster.gone(record.name, this.#setup.timers.nowMs);
  }

  onConflict(record: NodeRecord, other: Alive): void {
    const { codec, effects } = this.#setup;
    const { name } = record;
    const mine = name === this.#setup.name;
    const tags = codec.decodeTags(other.meta);
    effects.event({ type: 'conflict', name, mine, existing: endpointOf(record), other, tags });
  }

  compareStarts(other: Alive, existing: NodeRecord): number {
    const { codec, startOf } = this.#setup;
    const otherStart = startOf(codec.decodeTags(other.meta));
    const existingStart = startOf(codec.decodeTags(existing.meta));
    return otherStart === undefined || existingStart === undefined ? 0 : otherStart - existingStart;
  }

  onReplaced({ addr, port }: Alive): void {
    this.#setup.effects.event({ type: 'replaced', by: { addr, port } });
  }

  onUser(body: SerfMessage, raw: Uint8Array | undefined): void {
    const { intents, events, queries } = this.#setup;
    switch (body.type) {
      case 'join':
      case 'leave':
        intents.receive(body, raw);
        break;
      case 'user-event':
        events.receive(body, raw);
        break;
      case 'query':
        queries().receive(body, raw);
        break;
      case 'query-response':
        queries().receiveResponse(body);
        break;
      case 'relay':
        this.#relay(body);
    }
  }

  get hasBroadcasts(): boolean {
    return !this.#setup.queues.isEmpty;
  }

  takeBroadcasts(into: SwimMessage[], budgetBytes: number, overheadBytes: number, maxMessages: number): void {
    const { queues, roster } = this.#setup;
    queues.take(into, budgetBytes, overheadBytes, maxMessages, roster.size);
  }

  /** Relays a response to its receiver. Uses the received bytes if they are available. */
  #relay({ destination, response, inner }: Relay): void {
    this.relays++;
    const message =
      inner === undefined
        ? ({ type: 'user', body: response } as const)
        : ({ type: 'user', body: response, raw: inner } as const);
    const hasChecksum = false;
    this.#setup.effects.send(destination, [message], hasChecksum);
  }
}
