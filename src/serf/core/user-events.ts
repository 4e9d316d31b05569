import type { Timing } from './config.ts';
import type { EffectSink } from './effects.ts';
import { EventBuffer } from './events.ts';
import { LamportClock } from './lamport.ts';
import type { EventSlot, UserEventMessage } from './message.ts';
import type { SerfQueues } from './serf-queues.ts';

/**
 * The user events of the application. Each member delivers each event at most once, in any order, and rebroadcasts it.
 */
export class UserEvents {
  readonly clock: LamportClock = new LamportClock();
  readonly #buffer: EventBuffer;
  readonly #queues: SerfQueues;
  readonly #effects: EffectSink;

  constructor(timing: Timing, queues: SerfQueues, effects: EffectSink) {
    this.#buffer = new EventBuffer(timing.eventBuffer);
    this.#queues = queues;
    this.#effects = effects;
  }

  send(name: string, payload: Uint8Array, coalesce: boolean): void {
    this.receive({ type: 'user-event', lTime: this.clock.next(), name, payload, coalesce }, undefined);
  }

  /**
   * Delivers and rebroadcasts an event, unless it is a duplicate or too old. `raw` is its received encoding, if any.
   */
  receive(event: UserEventMessage, raw: Uint8Array | undefined): void {
    const { lTime, name, payload, coalesce } = event;
    this.clock.witness(lTime);
    if (!this.#buffer.add(event, this.clock.time)) return;
    this.#effects.event({ type: 'user', event: { name, payload, lTime, coalesce } });
    this.#queues.add(this.#queues.events, event, raw);
  }

  /** Drops events with an earlier Lamport time from now on. */
  ignoreBefore(lTime: number): void {
    this.#buffer.ignoreBefore(lTime);
  }

  /** The recent events, grouped by Lamport time, for a state exchange with another member. */
  slots(): readonly (EventSlot | undefined)[] {
    return this.#buffer.slots();
  }
}
