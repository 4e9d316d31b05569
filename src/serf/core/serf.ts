import type { Random } from '#base';
import type { Timing } from './config.ts';
import type { MessageCodec, SwimCounters } from './context.ts';
import { SerfDelegate } from './delegate.ts';
import { EffectSink, type Effects } from './effects.ts';
import { makeSerfState, mergeSerfState, type UpperLayer } from './exchange.ts';
import { Intents } from './intents.ts';
import { GracefulLeave } from './leaving.ts';
import type { NodeRecord } from './members.ts';
import type { Endpoint, PushPullState, SwimMessage, Tags } from './message.ts';
import { QueryHandler, type QueryRequest } from './query-handler.ts';
import { type Member, Roster } from './roster.ts';
import { SerfQueues } from './serf-queues.ts';
import { Swim } from './swim.ts';
import { Timers } from './timers.ts';
import { startUpkeep } from './upkeep.ts';
import { UserEvents } from './user-events.ts';

export interface SerfCoreSetup {
  readonly name: string;
  /** The address at which others reach this member. */
  readonly endpoint: Endpoint;
  readonly tags: Tags;
  readonly timing: Timing;
  readonly codec: MessageCodec;
  readonly random: Random;
  readonly packetOverheadBytes?: () => number;
  /** The start time of a member, from its tags. See `SerfOptions.startOf`. Default: unknown. */
  readonly startOf?: (tags: Tags) => number | undefined;
  readonly nowMs: number;
}

/**
 * The minimum, maximum and current protocol versions of the lower layer (SWIM), then of the upper layer (Serf), as a
 * Serf 0.9.4 agent announces them. Always six bytes: with fewer, that agent crashes.
 */
const versions = Uint8Array.from([1, 5, 2, 2, 5, 5]);

/** The Lamport times in a push/pull and in a snapshot. */
export interface ClockTimes {
  readonly member: number;
  readonly event: number;
  readonly query: number;
}

/**
 * A member of a Serf pool, without sockets or a clock. Call `tick` at `planTick()`, and `step` for each message. Then
 * process the effects that `take` returns. All calls are synchronous. With the same calls and random numbers, the
 * results are the same.
 *
 * It has two layers. The lower layer (`Swim`) detects which members are up. The upper layer (Serf) adds user events,
 * queries, and intents, which announce that a member is joining or leaving.
 */
export class SerfCore {
  readonly #setup: SerfCoreSetup;
  readonly #timing: Timing;
  readonly #timers: Timers;
  readonly #effects = new EffectSink();
  readonly #queues: SerfQueues;
  readonly #roster: Roster;
  readonly #intents: Intents;
  readonly #events: UserEvents;
  readonly #queries: QueryHandler;
  readonly #leaving: GracefulLeave;
  readonly #delegate: SerfDelegate;
  readonly #swim: Swim;
  #tags: Tags;

  constructor(setup: SerfCoreSetup) {
    const { timing, codec, random, nowMs } = setup;
    this.#setup = setup;
    this.#timing = timing;
    this.#timers = new Timers(nowMs);
    this.#tags = setup.tags;
    this.#queues = new SerfQueues(codec, timing);
    this.#roster = new Roster(timing, (event) => this.#effects.event(event));
    this.#intents = new Intents({
      name: setup.name,
      timing,
      roster: this.#roster,
      queues: this.#queues,
      timers: this.#timers,
      isLeaving: () => this.#leaving.hasStarted,
    });
    this.#events = new UserEvents(timing, this.#queues, this.#effects);
    this.#delegate = this.#createDelegate(setup);
    this.#swim = this.#createSwim(setup);
    this.#queries = this.#createQueryHandler(setup);
    this.#leaving = new GracefulLeave({
      timing,
      timers: this.#timers,
      swim: this.#swim,
      effects: this.#effects,
      announceIntent: (done) => this.#intents.announceLeave(done),
    });
    this.#roster.alive(this.#swim.self, setup.tags, nowMs);
    startUpkeep({
      timing,
      timers: this.#timers,
      random,
      roster: this.#roster,
      queues: this.#queues,
      effects: this.#effects,
      isLeaving: () => this.#leaving.hasStarted,
    });
  }

  #createDelegate(setup: SerfCoreSetup): SerfDelegate {
    return new SerfDelegate({
      name: setup.name,
      timers: this.#timers,
      codec: setup.codec,
      effects: this.#effects,
      queues: this.#queues,
      roster: this.#roster,
      intents: this.#intents,
      events: this.#events,
      queries: () => this.#queries,
      startOf: setup.startOf ?? (() => undefined),
    });
  }

  #createSwim(setup: SerfCoreSetup): Swim {
    return new Swim({
      name: setup.name,
      endpoint: setup.endpoint,
      meta: setup.codec.encodeTags(setup.tags),
      vsn: versions,
      timing: setup.timing,
      codec: setup.codec,
      random: setup.random,
      delegate: this.#delegate,
      effects: this.#effects,
      timers: this.#timers,
      packetOverheadBytes: setup.packetOverheadBytes ?? (() => 0),
    });
  }

  #createQueryHandler(setup: SerfCoreSetup): QueryHandler {
    return new QueryHandler({
      timing: setup.timing,
      random: setup.random,
      codec: setup.codec,
      queues: this.#queues,
      effects: this.#effects,
      timers: this.#timers,
      roster: this.#roster,
      swim: this.#swim,
      tags: () => this.#tags,
    });
  }

  // ---- time and messages

  /**
   * Schedules pending work, and returns the deadline for the next `tick`. Call it after every call to another method.
   */
  planTick(): number {
    this.#swim.schedulePendingWork();
    return this.#timers.nextDueAtMs;
  }

  /** How long the next `tick` may be delayed. Only the start of a probe round tolerates a delay. */
  get slackMs(): number {
    const { nextDueAtMs, secondDueAtMs } = this.#timers;
    if (nextDueAtMs !== this.#swim.nextProbeAtMs) return 0;
    // Do not delay the following timer, and stay well below the lateness that `tick` treats as a process pause.
    return Math.min(secondDueAtMs - nextDueAtMs, this.#timing.probeTimeoutMs / 2);
  }

  /**
   * Runs all timers that are due. A very late tick means that the process was paused, and the pause is not held against
   * other members. Process received messages before the tick.
   */
  tick(nowMs: number): void {
    const lateMs = nowMs - this.#timers.nextDueAtMs;
    this.#setTime(nowMs);
    if (lateMs > this.#timing.probeTimeoutMs) this.#swim.onProcessPause(lateMs);
    this.#timers.run(nowMs);
  }

  /** Processes a received message. */
  step(nowMs: number, from: Endpoint, message: SwimMessage): void {
    this.#setTime(nowMs);
    this.#swim.step(from, message);
  }

  /** Reports that a probed member has responded to the ping over a stream with this sequence number. */
  streamAck(nowMs: number, seqNo: number): void {
    this.#setTime(nowMs);
    this.#swim.onStreamAck(seqNo);
  }

  get hasEffects(): boolean {
    return !this.#effects.isEmpty;
  }

  /** Returns and removes the pending effects. */
  take(): Effects {
    return this.#effects.take();
  }

  // ---- push/pull

  /** Returns this member's state for a push/pull (a full state exchange). `join` marks the exchange as a join. */
  localState(join: boolean): PushPullState {
    return { join, nodes: this.#swim.table.rows(), serf: makeSerfState(this.#upperLayer) };
  }

  /** Describes a protocol version that prevents a merge. Undefined if all are compatible. */
  incompatible(state: PushPullState): string | undefined {
    return this.#swim.findIncompatibility(state.nodes);
  }

  /** Merges the state of another member. If `ignoreOldEvents` is set, events from before the join are not delivered. */
  merge(nowMs: number, state: PushPullState, ignoreOldEvents: boolean): void {
    this.#setTime(nowMs);
    this.#swim.merge(state.nodes);
    if (state.serf !== undefined) mergeSerfState(state.serf, this.#upperLayer, ignoreOldEvents);
  }

  /** Announces the join to the pool, with a Lamport time higher than any known for this name. */
  announceJoin(nowMs: number): void {
    this.#setTime(nowMs);
    this.#intents.announceJoin();
  }

  // ---- commands

  /** Announces new tags. Calls `done` once they have been gossiped, or immediately if there are no peers. */
  setTags(nowMs: number, tags: Tags, done: () => void): void {
    this.#setTime(nowMs);
    this.#tags = tags;
    const hasPeers = this.#swim.hasPeers;
    this.#swim.setMeta(this.#setup.codec.encodeTags(tags), hasPeers ? done : () => {});
    this.#roster.update(this.#swim.self, tags);
    if (!hasPeers) done();
  }

  /**
   * Changes this member's address. Call it only while no other member is alive, because others would treat the new
   * address as a name conflict.
   */
  setAddress(nowMs: number, addr: Uint8Array): void {
    if (this.#leaving.hasStarted) return;
    this.#swim.self.addr = addr;
    // Announcing the unchanged tags also announces the new address.
    this.setTags(nowMs, this.#tags, () => {});
  }

  userEvent(nowMs: number, name: string, payload: Uint8Array, coalesce: boolean): void {
    this.#setTime(nowMs);
    this.#events.send(name, payload, coalesce);
  }

  query(nowMs: number, request: QueryRequest): { readonly lTime: number; readonly id: number } {
    this.#setTime(nowMs);
    return this.#queries.send(request);
  }

  /** Size of the encoded query, without the type byte of the lower layer. */
  sizeOfQuery(request: QueryRequest): number {
    // Use the largest possible ID, which has the longest encoding.
    const body = this.#queries.build(request, this.#queries.clock.time, 0x7fff_ffff);
    return this.#setup.codec.sizeOf({ type: 'user', body }) - 1;
  }

  /** Size of the encoded response, without the type byte of the lower layer. */
  sizeOfResponse(query: { readonly lTime: number; readonly id: number }, payload: Uint8Array): number {
    const { lTime, id } = query;
    const body = { type: 'query-response', lTime, id, from: this.#setup.name, flags: 0, payload } as const;
    return this.#setup.codec.sizeOf({ type: 'user', body }) - 1;
  }

  /** Stops waiting for responses to a query that this member sent. */
  closeQuery(lTime: number): void {
    this.#queries.close(lTime);
  }

  /** Responds to a received query. Returns false if it has expired or was already answered. */
  respond(nowMs: number, lTime: number, id: number, payload: Uint8Array): boolean {
    this.#setTime(nowMs);
    return this.#queries.respond(lTime, id, payload);
  }

  /** Declares that a failed member has left. Also removes it if `prune` is set. */
  forceLeave(nowMs: number, node: string, prune: boolean, done: () => void): void {
    this.#setTime(nowMs);
    this.#intents.forceLeave(node, prune, this.#swim.hasPeers, done);
  }

  /** Leaves the pool gracefully, and emits `left` when done. */
  leave(nowMs: number): void {
    this.#setTime(nowMs);
    this.#leaving.start();
  }

  /**
   * Restores the clocks from a snapshot. Call it before the first join. Events and queries up to the saved times are
   * not delivered again.
   */
  restore(times: ClockTimes): void {
    this.#intents.clock.witness(times.member);
    this.#events.clock.witness(times.event);
    this.#events.ignoreBefore(times.event + 1);
    this.#queries.clock.witness(times.query);
    this.#queries.ignoreBefore(times.query + 1);
  }

  // ---- views

  get self(): Member {
    return this.#roster.get(this.#setup.name)!;
  }

  /** This member's advertised address. `setAddress` updates the object in place. */
  get endpoint(): Endpoint {
    return this.#swim.self;
  }

  get roster(): Roster {
    return this.#roster;
  }

  get clocks(): ClockTimes {
    return { member: this.#intents.clock.time, event: this.#events.clock.time, query: this.#queries.clock.time };
  }

  get healthScore(): number {
    return this.#swim.healthScore;
  }

  get counters(): Readonly<SwimCounters> {
    return this.#swim.counters;
  }

  /** Number of relayed responses. */
  get relays(): number {
    return this.#delegate.relays;
  }

  /** The lengths of the gossip queues. Claims are the alive, suspect and dead messages of the lower layer. */
  get queueLengths(): { claims: number; intents: number; queries: number; events: number } {
    const { intents, queries, events } = this.#queues;
    return {
      claims: this.#swim.queueLength,
      intents: intents.length,
      queries: queries.length,
      events: events.length,
    };
  }

  /** The record of one member in the lower layer, for tests and diagnostics. */
  record(name: string): Readonly<NodeRecord> | undefined {
    return this.#swim.table.get(name);
  }

  /** Default timeout of a query, in milliseconds. */
  get defaultQueryTimeoutMs(): number {
    return this.#queries.defaultTimeoutMs;
  }

  get #upperLayer(): UpperLayer {
    return { roster: this.#roster, intents: this.#intents, events: this.#events, queries: this.#queries };
  }

  #setTime(nowMs: number): void {
    this.#timers.nowMs = nowMs;
  }
}
