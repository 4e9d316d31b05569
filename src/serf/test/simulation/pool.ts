import { type Random, SeededRandom } from '#base';
import { lan, type Timing } from '../../core/config.ts';
import type { MessageCodec } from '../../core/context.ts';
import type { SerfEvent, StreamPing } from '../../core/effects.ts';
import type { Endpoint, PushPullState, SwimMessage, Tags } from '../../core/message.ts';
import { SerfCore } from '../../core/serf.ts';
import { CachingCodec } from '../../wire/codec.ts';
import { VirtualTime } from './network.ts';
import { SimulatedWire } from './wire.ts';

export interface PoolOptions {
  readonly seed: number;
  readonly size: number;
  readonly timing?: Partial<Timing>;
  /** Probability that a datagram, or a segment of a stream, is lost. Default 0. */
  readonly loss?: number;
  /** Minimum and maximum latency of one direction in milliseconds, uniformly distributed. Default 1 to 5. */
  readonly latencyMs?: readonly [number, number];
  /** Number of members with little CPU time. These are the last ones. Default 0. */
  readonly starved?: number;
  /** How long such a member runs at a time, in milliseconds, uniformly distributed. Default 5 to 100. */
  readonly runMs?: readonly [number, number];
  /** How long it is then paused, with a uniformly distributed logarithm. Default 100 to 8000. */
  readonly pauseMs?: readonly [number, number];
  /** Encodes and decodes every packet and stream, which is slow. Default false. */
  readonly onWire?: boolean;
  readonly onEvent?: (at: SimulatedMember, event: SerfEvent, nowMs: number) => void;
}

/**
 * Number of packets in the socket buffer of a paused process. The default buffer of a kernel, 208 KiB, holds about as
 * many.
 */
const socketPackets = 400;
const synRetryMs = 1000;
const segmentRetryMs = 200;

export interface SimulatedMember {
  readonly index: number;
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly core: SerfCore;
  readonly isStarved: boolean;
  crashed: boolean;
  /** Set while the process is paused. Contains the received messages. */
  inbox: (() => void)[] | undefined;
  /** The time of the next wake-up, so that only one is scheduled. */
  wakeMs: number;
}

/** Approximates the size of messages without encoding them. */
const roughCodec: MessageCodec = {
  sizeOf(message: SwimMessage): number {
    switch (message.type) {
      case 'ping':
        return 70;
      case 'indirect-ping':
        return 100;
      case 'ack':
        return 18;
      case 'nack':
        return 9;
      case 'alive':
        return 75 + message.meta.length;
      case 'user':
        return 40;
      default:
        return 40;
    }
  },
  encodeTags: () => Uint8Array.of(0xff, 0x80),
  decodeTags: (): Tags => new Map(),
};

/** A pool of cores in a virtual network. With the same options, runs are identical. */
export class SimulatedPool {
  readonly time: VirtualTime = new VirtualTime();
  readonly members: readonly SimulatedMember[];
  readonly #options: PoolOptions;
  readonly #random: Random;
  readonly #loss: number;
  datagrams = 0;
  /** Number of push/pulls, including joins. */
  exchanges = 0;
  /** If set, messages between members for which it returns true are lost. */
  cut: ((from: SimulatedMember, to: SimulatedMember) => boolean) | undefined;
  readonly #codec: MessageCodec;
  /** Set only with `onWire`. */
  readonly #wire: SimulatedWire | undefined;

  constructor(options: PoolOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#loss = options.loss ?? 0;
    const codec = new CachingCodec();
    this.#wire = options.onWire === true ? new SimulatedWire(codec) : undefined;
    this.#codec = options.onWire === true ? codec : roughCodec;
    const timing = { ...lan(), ...options.timing };
    this.members = Array.from({ length: options.size }, (_, index) => this.#member(index, timing));
    for (const member of this.members) {
      if (member.isStarved) this.#starve(member);
      this.#carryOut(member);
    }
  }

  /** With `onWire`, the size of the largest packet before compression and encryption. */
  get largestPacketBytes(): number {
    return this.#wire?.largestPacketBytes ?? 0;
  }

  /** All members join the first one, one after the other. */
  joinAll(): void {
    const [first] = this.members;
    for (const member of this.members.slice(1)) this.time.after(member.index * 10, () => this.#join(member, first!));
  }

  /** Ends the process, as after a power failure. */
  crash(member: SimulatedMember): void {
    member.crashed = true;
    member.inbox = undefined;
  }

  /** Begins an orderly leave. The process ends when the leave is complete. */
  leave(member: SimulatedMember): void {
    this.act(member, (core, nowMs) => core.leave(nowMs));
  }

  /** Calls the core of a member and processes its effects. */
  act(member: SimulatedMember, run: (core: SerfCore, nowMs: number) => void): void {
    if (member.crashed) return;
    run(member.core, this.time.nowMs);
    this.#carryOut(member);
  }

  /** Pauses the member for this time. */
  pause(member: SimulatedMember, durationMs: number): void {
    member.inbox ??= [];
    this.time.after(durationMs, () => this.#resume(member));
  }

  #member(index: number, timing: Timing): SimulatedMember {
    const endpoint = { addr: Uint8Array.of(10, 0, index >> 8, index & 0xff), port: 7946 };
    const name = `m${index}`;
    const random = new SeededRandom(this.#options.seed * 1009 + index);
    const core = new SerfCore({
      name,
      endpoint,
      tags: new Map(),
      timing,
      codec: this.#codec,
      random,
      nowMs: 0,
    });
    const isStarved = index >= this.#options.size - (this.#options.starved ?? 0);
    return { index, name, endpoint, core, isStarved, crashed: false, inbox: undefined, wakeMs: 0 };
  }

  #starve(member: SimulatedMember): void {
    const { runMs = [5, 100], pauseMs = [100, 8000] } = this.#options;
    const next = (): void => {
      if (member.crashed) return;
      this.time.after(this.#between(runMs), () => {
        const duration = Math.exp(this.#between([Math.log(pauseMs[0]), Math.log(pauseMs[1])]));
        this.pause(member, duration);
        this.time.after(duration + 1, next);
      });
    };
    next();
  }

  #resume(member: SimulatedMember): void {
    const waiting = member.inbox;
    if (waiting === undefined || member.crashed) return;
    member.inbox = undefined;
    // Like the driver: process received messages first, then the clock.
    for (const receive of waiting) receive();
    this.#tick(member);
  }

  #tick(member: SimulatedMember): void {
    if (member.crashed || member.inbox !== undefined) return;
    if (member.core.planTick() <= this.time.nowMs) this.act(member, (core, nowMs) => core.tick(nowMs));
    else this.#arm(member);
  }

  #carryOut(member: SimulatedMember): void {
    const { core } = member;
    while (core.hasEffects) {
      const { sends, streamPings, pushPulls, events } = core.take();
      for (const send of sends) this.#datagram(member, this.#at(send.to), this.#wire?.packet(send) ?? send.messages);
      for (const ping of streamPings) this.#streamPing(member, ping);
      for (const { to } of pushPulls) this.#pushPull(member, this.#at(to), false);
      if (this.#options.onEvent !== undefined)
        for (const event of events) this.#options.onEvent(member, event, this.time.nowMs);
      if (events.some(({ type }) => type === 'left')) this.crash(member);
    }
    this.#arm(member);
  }

  #arm(member: SimulatedMember): void {
    const nextMs = Math.ceil(member.core.planTick());
    const nowMs = this.time.nowMs;
    if (member.wakeMs > nowMs && member.wakeMs <= nextMs) return;
    member.wakeMs = Math.max(nowMs + 1, nextMs);
    this.time.after(member.wakeMs - nowMs, () => this.#tick(member));
  }

  #at(to: Endpoint): SimulatedMember {
    return this.members[(to.addr[2]! << 8) | to.addr[3]!]!;
  }

  #datagram(from: SimulatedMember, to: SimulatedMember, messages: readonly SwimMessage[]): void {
    this.datagrams++;
    if (this.#isLost() || to.crashed || this.cut?.(from, to)) return;
    this.time.after(this.#latency(), () => {
      if (to.inbox === undefined) this.#deliver(to, from.endpoint, messages);
      else this.#receive(to, () => this.#deliver(to, from.endpoint, messages));
    });
  }

  #deliver(to: SimulatedMember, from: Endpoint, messages: readonly SwimMessage[]): void {
    if (to.crashed) return;
    const { nowMs } = this.time;
    for (const message of messages) to.core.step(nowMs, from, message);
    this.#carryOut(to);
  }

  /** Delivers a message at once, or puts it into the socket buffer of a paused process. */
  #receive(member: SimulatedMember, run: () => void): void {
    if (member.crashed) return;
    if (member.inbox === undefined) run();
    else if (member.inbox.length < socketPackets) member.inbox.push(run);
  }

  #streamPing(from: SimulatedMember, ping: StreamPing): void {
    const to = this.#at(ping.to);
    if (to.crashed || this.cut?.(from, to)) return;
    this.time.after(this.#handshakeMs() + this.#segmentMs(), () =>
      this.#receive(to, () =>
        this.time.after(this.#segmentMs(), () =>
          this.#receive(from, () => this.act(from, (core, nowMs) => core.streamAck(nowMs, ping.seqNo))),
        ),
      ),
    );
  }

  #join(from: SimulatedMember, to: SimulatedMember): void {
    this.#pushPull(from, to, true, () => this.act(from, (core, nowMs) => core.announceJoin(nowMs)));
  }

  #pushPull(from: SimulatedMember, to: SimulatedMember, join: boolean, done?: () => void): void {
    if (to.crashed || from === to || this.cut?.(from, to)) return;
    this.exchanges++;
    const request = this.#state(from, join);
    this.time.after(this.#handshakeMs() + this.#segmentMs(), () =>
      this.#receive(to, () => {
        const reply = this.#state(to, join);
        this.#merge(to, request, false);
        this.time.after(this.#segmentMs(), () =>
          this.#receive(from, () => {
            this.#merge(from, reply, join);
            done?.();
          }),
        );
      }),
    );
  }

  #state(member: SimulatedMember, join: boolean): PushPullState {
    const state = member.core.localState(join);
    return this.#wire?.state(state) ?? state;
  }

  #merge(member: SimulatedMember, state: PushPullState, ignoreOldEvents: boolean): void {
    this.act(member, (core, nowMs) => core.merge(nowMs, state, ignoreOldEvents));
  }

  /** Duration of a TCP handshake. A lost packet is sent again after 1 s, 2 s, 4 s (Linux). */
  #handshakeMs(): number {
    let delayMs = this.#latency() + this.#latency();
    for (let retry = 0; (this.#isLost() || this.#isLost()) && retry < 5; retry++) delayMs += synRetryMs << retry;
    return delayMs;
  }

  /** Duration for one segment in one direction. A lost one is sent again after 200 ms, 400 ms and so on. */
  #segmentMs(): number {
    let delayMs = this.#latency();
    for (let retry = 0; this.#isLost() && retry < 6; retry++) delayMs += segmentRetryMs << retry;
    return delayMs;
  }

  #isLost(): boolean {
    return this.#loss > 0 && this.#random.next() < this.#loss;
  }

  #latency(): number {
    return this.#between(this.#options.latencyMs ?? [1, 5]);
  }

  #between([min, max]: readonly [number, number]): number {
    return min + (max - min) * this.#random.next();
  }
}
