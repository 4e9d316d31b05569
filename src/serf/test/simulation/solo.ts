import { SeededRandom } from '#base';
import { lan, type Timing } from '../../core/config.ts';
import type { Send, SerfEvent } from '../../core/effects.ts';
import type { NodeRecord } from '../../core/members.ts';
import type { Alive, Endpoint, SwimMessage } from '../../core/message.ts';
import { SerfCore, type SerfCoreSetup } from '../../core/serf.ts';
import { CachingCodec, encodeTags } from '../../wire/codec.ts';

/** A single core. The test controls the clock and plays all other members. */
export class Solo {
  readonly core: SerfCore;
  readonly endpoint: Endpoint = endpointOf('self');
  nowMs = 0;
  sends: Send[] = [];
  events: SerfEvent[] = [];
  streamPings = 0;
  pushPulls: string[] = [];

  constructor(timing: Partial<Timing> = {}, seed = 1, startOf?: SerfCoreSetup['startOf']) {
    this.core = new SerfCore({
      name: 'self',
      endpoint: this.endpoint,
      tags: new Map(),
      timing: { ...lan(), ...timing },
      codec: new CachingCodec(),
      random: new SeededRandom(seed),
      nowMs: 0,
      ...(startOf === undefined ? {} : { startOf }),
    });
    this.#collect();
  }

  /** Passes messages from `from` to the core. */
  hear(...messages: SwimMessage[]): void {
    for (const message of messages) this.core.step(this.nowMs, endpointOf('anybody'), message);
    this.#collect();
  }

  /** Advances the clock, and runs each timer at its exact time. */
  pass(durationMs: number): void {
    const endMs = this.nowMs + durationMs;
    while (this.core.planTick() <= endMs) {
      this.nowMs = Math.max(this.nowMs, this.core.planTick());
      this.core.tick(this.nowMs);
      this.#collect();
    }
    this.nowMs = endMs;
  }

  act(run: (core: SerfCore, nowMs: number) => void): void {
    run(this.core, this.nowMs);
    this.#collect();
  }

  /** The messages that were sent since the last call. */
  said(): SwimMessage[] {
    const messages = this.sends.flatMap((send) => send.messages);
    this.sends = [];
    return messages;
  }

  /** All messages in the gossip queue, which takes a few seconds of simulated time. */
  gossip(): SwimMessage[] {
    this.said();
    this.pass(2000);
    return this.said();
  }

  record(name: string): Readonly<NodeRecord> | undefined {
    return this.core.record(name);
  }

  eventTypes(): string[] {
    return this.events.map((event) => event.type);
  }

  #collect(): void {
    while (this.core.hasEffects) {
      const { sends, events, streamPings, pushPulls } = this.core.take();
      this.sends.push(...sends);
      this.events.push(...events);
      this.streamPings += streamPings.length;
      this.pushPulls.push(...pushPulls.map((exchange) => exchange.node));
    }
  }
}

/** A fixed address for a name. */
export function endpointOf(name: string): Endpoint {
  let hash = 0;
  for (const character of name) hash = (hash * 31 + character.charCodeAt(0)) & 0xffff;
  return { addr: Uint8Array.of(10, 1, hash >> 8, hash & 0xff), port: 7946 };
}

/** The alive message of a member about itself. */
export function aliveOf(
  node: string,
  incarnation = 1,
  tags: Record<string, string> = {},
  changes: Partial<Alive> = {},
): Alive {
  const meta = encodeTags(new Map(Object.entries(tags)));
  const vsn = Uint8Array.of(1, 5, 2, 2, 5, 5);
  return { type: 'alive', node, incarnation, meta, vsn, ...endpointOf(node), ...changes };
}
