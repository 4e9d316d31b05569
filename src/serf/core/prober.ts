import type { Claims } from './claims.ts';
import { supportsChecksum } from './claims.ts';
import type { SwimContext } from './context.ts';
import { endpointOf, type Gossip } from './gossip.ts';
import type { Suspicion } from './lifeguard.ts';
import { isUp, type NodeRecord, protocolMax } from './members.ts';
import { type Ack, type Endpoint, type IndirectPing, NodeState, type Ping } from './message.ts';
import type { Timer } from './timers.ts';
import { UnknownMembers } from './unknown-members.ts';

/** The current probe. There is at most one. */
interface Probe {
  readonly seqNo: number;
  readonly target: NodeRecord;
  readonly timers: Timer[];
  /** Number of helpers (members asked to ping the target) that send a nack if the target does not respond. */
  nacksExpected: number;
  nacksReceived: number;
}

/** An indirect probe that this member is running on behalf of another. */
interface RelayedProbe {
  readonly requesterSeqNo: number;
  readonly replyTo: Endpoint;
  readonly timer: Timer;
}

/** A ping to a member whose suspicion is about to expire. */
interface SuspectPing {
  readonly record: NodeRecord;
  readonly suspicion: Suspicion;
}

/**
 * Maximum number of concurrent indirect probes. Further requests are ignored, because their senders also asked others.
 */
const maxRelayedProbes = 4096;
/** The protocol versions that introduced pings over a stream, and nacks. */
const streamPingVersion = 3;
const nackVersion = 4;

/**
 * Failure detection. Pings one member at each interval. Without an ack, asks some other members to ping it, and also
 * pings it over a stream. Without any ack, the member becomes suspect (SWIM §3.1; Lifeguard §IV-A for nacks).
 *
 *     0 ms ping ── probeTimeout: indirect pings, stream ping ── interval · (health + 1): result
 *
 * A member that pings on another's behalf sends a nack if the target does not respond, which shows that the requester's
 * own network works. This class also plays that role for others, responds to pings, and pings suspected members before
 * their suspicion expires.
 */
export class Prober {
  readonly #context: SwimContext;
  readonly #claims: Claims;
  readonly #gossip: Gossip;
  /** Whether pings to the suspected members are scheduled. */
  #hasSuspectTimer = false;
  readonly #unknownMembers: UnknownMembers;
  readonly #relayedProbes = new Map<number, RelayedProbe>();
  readonly #suspectPings = new Map<number, SuspectPing>();
  #seqNo = 0;
  #nextRoundAtMs = Number.POSITIVE_INFINITY;
  #probe: Probe | undefined;
  /** Whether a round began during the current probe, so that the next probe must start as soon as it ends. */
  #isRoundPending = false;
  #isStopped = false;

  constructor(context: SwimContext, claims: Claims, gossip: Gossip) {
    this.#context = context;
    this.#claims = claims;
    this.#gossip = gossip;
    this.#unknownMembers = new UnknownMembers(context);
  }

  start(): void {
    const { timers, random, timing, nowMs } = this.#context;
    this.#nextRoundAtMs = nowMs + random.next() * timing.probeIntervalMs;
    timers.at(this.#nextRoundAtMs, () => this.#runRound());
  }

  /** When the next round begins. */
  get nextRoundAtMs(): number {
    return this.#nextRoundAtMs;
  }

  stop(): void {
    this.#isStopped = true;
    this.#unknownMembers.stop();
    this.#clearProbe();
  }

  /** Cancels the current probe after a pause of this process, because the missing ack says nothing about the target. */
  cancelProbe(): void {
    if (this.#probe !== undefined) this.#finishProbe();
  }

  /** Acks a ping, unless it is meant for another member. Also contacts the sender if it is unknown. */
  onPing(ping: Ping, from: Endpoint): void {
    const { self } = this.#context;
    if (ping.node !== '' && ping.node !== self.name) return;
    this.#gossip.sendDirect(ping.source ?? from, { type: 'ack', seqNo: ping.seqNo });
    if (!this.#isStopped) this.#unknownMembers.onPing(ping);
  }

  /** Pings a target on another member's behalf. Sends a nack after the timeout, if the requester wants one. */
  onIndirectPing(request: IndirectPing, from: Endpoint): void {
    if (this.#isStopped || this.#relayedProbes.size >= maxRelayedProbes) return;
    const { timers, timing, nowMs } = this.#context;
    const { node, nack } = request;
    const relaySeqNo = this.#nextSeqNo();
    const replyTo = request.source ?? from;
    const timer = timers.at(nowMs + timing.probeTimeoutMs, () => {
      this.#relayedProbes.delete(relaySeqNo);
      if (!nack) return;
      this.#context.counters.nacks++;
      this.#gossip.sendDirect(replyTo, { type: 'nack', seqNo: request.seqNo });
    });
    this.#relayedProbes.set(relaySeqNo, { requesterSeqNo: request.seqNo, replyTo, timer });
    this.#gossip.sendDirect(request.target, this.#createPing(relaySeqNo, node));
  }

  /** Matches an ack to a ping on another member's behalf, a ping to a suspected member, or the current probe. */
  onAck(ack: Ack): void {
    const relayedProbe = this.#relayedProbes.get(ack.seqNo);
    if (relayedProbe !== undefined) {
      this.#context.timers.cancel(relayedProbe.timer);
      this.#relayedProbes.delete(ack.seqNo);
      this.#gossip.sendDirect(relayedProbe.replyTo, { type: 'ack', seqNo: relayedProbe.requesterSeqNo });
      return;
    }
    const suspectPing = this.#suspectPings.get(ack.seqNo);
    if (suspectPing !== undefined) {
      this.#suspectPings.delete(ack.seqNo);
      this.#claims.onSuspectResponded(suspectPing.suspicion, suspectPing.record);
      return;
    }
    const probe = this.#probe;
    if (probe === undefined || probe.seqNo !== ack.seqNo) return;
    this.#onProbeSucceeded();
  }

  onNack(seqNo: number): void {
    const probe = this.#probe;
    if (probe?.seqNo === seqNo && probe.nacksReceived < probe.nacksExpected) probe.nacksReceived++;
  }

  onStreamAck(seqNo: number): void {
    if (this.#probe?.seqNo === seqNo) this.#onProbeSucceeded();
  }

  #runRound(): void {
    if (this.#isStopped) return;
    const { timers, timing, nowMs } = this.#context;
    // A round that begins a little late does not delay the next one.
    const isLate = nowMs - this.#nextRoundAtMs > timing.probeTimeoutMs;
    this.#nextRoundAtMs = (isLate ? nowMs : this.#nextRoundAtMs) + timing.probeIntervalMs;
    timers.at(this.#nextRoundAtMs, () => this.#runRound());
    // Only one probe runs at a time. If it takes longer than an interval, one more round starts after it, and further
    // ones are skipped.
    if (this.#probe !== undefined) this.#isRoundPending = true;
    else this.#startProbe();
  }

  /**
   * Schedules pings to suspected members. Call it whenever there may be new suspects. With no suspects, no timer wakes
   * the process.
   */
  scheduleSuspectPings(): void {
    const { timers, timing, nowMs, suspects } = this.#context;
    if (this.#hasSuspectTimer || this.#isStopped || suspects.size === 0) return;
    this.#hasSuspectTimer = true;
    timers.at(nowMs + timing.probeTimeoutMs, () => this.#pingSuspects());
  }

  /**
   * Pings suspected members after half of the minimum suspicion time. Their refutation may have been lost, because
   * gossip reaches each member only with high probability. The ping contains the suspicion, so that the member can
   * refute it. This does not delay the detection of dead members.
   */
  #pingSuspects(): void {
    this.#hasSuspectTimer = false;
    if (this.#isStopped) return;
    const { timers, timing, nowMs, suspects, effects, self } = this.#context;
    for (const record of suspects) {
      const suspicion = record.suspicion!;
      if (!suspicion.isOverdue(nowMs)) continue;
      const seqNo = this.#nextSeqNo();
      this.#suspectPings.set(seqNo, { record, suspicion });
      timers.at(nowMs + timing.probeIntervalMs, () => this.#suspectPings.delete(seqNo));
      const { incarnation, name: node } = record;
      effects.send(
        endpointOf(record),
        [this.#createPing(seqNo, node), { type: 'suspect', incarnation, node, from: self.name }],
        supportsChecksum(record),
      );
    }
  }

  #startProbe(): void {
    const { table, self, timers, timing, nowMs, awareness, effects, counters } = this.#context;
    const target = table.nextToProbe(
      (record) => record !== self && isUp(record),
      () => this.#claims.forgetDead(),
    );
    if (target === undefined) return;
    counters.probes++;
    const seqNo = this.#nextSeqNo();
    const ping = this.#createPing(seqNo, target.name);
    const durationMs = awareness.scale(timing.probeIntervalMs);
    const probe: Probe = {
      seqNo,
      target,
      timers: [],
      nacksExpected: 0,
      nacksReceived: 0,
    };
    this.#probe = probe;
    if (timing.probeTimeoutMs < durationMs)
      probe.timers.push(
        timers.at(nowMs + timing.probeTimeoutMs, () => this.#probeIndirectly(probe, nowMs + durationMs)),
      );
    probe.timers.push(timers.at(nowMs + durationMs, () => this.#onProbeFailed(probe)));
    if (target.state === NodeState.alive) this.#gossip.sendDirect(endpointOf(target), ping);
    else {
      // Also send the suspicion, so that the member can refute it immediately.
      const { incarnation, name: node } = target;
      effects.send(
        endpointOf(target),
        [ping, { type: 'suspect', incarnation, node, from: self.name }],
        supportsChecksum(target),
      );
    }
  }

  #probeIndirectly(probe: Probe, deadlineMs: number): void {
    const { table, self, timing, nowMs, effects } = this.#context;
    const { seqNo, target } = probe;
    const helpers = table.sample(
      timing.indirectChecks,
      (record) => record !== self && record !== target && record.state === NodeState.alive,
    );
    for (const helper of helpers) {
      const nack = protocolMax(helper) >= nackVersion;
      if (nack) probe.nacksExpected++;
      this.#gossip.sendDirect(endpointOf(helper), {
        type: 'indirect-ping',
        seqNo,
        node: target.name,
        target: endpointOf(target),
        nack,
        source: endpointOf(self),
        sourceNode: self.name,
      });
    }
    if (protocolMax(target) >= streamPingVersion)
      effects.streamPing({ to: endpointOf(target), node: target.name, seqNo, timeoutMs: deadlineMs - nowMs });
  }

  #onProbeSucceeded(): void {
    // Improve the local health score, for which lower is better.
    this.#context.awareness.apply(-1);
    this.#finishProbe();
  }

  #onProbeFailed(probe: Probe): void {
    if (this.#probe !== probe) return;
    const { awareness, self, counters } = this.#context;
    const { target, nacksExpected, nacksReceived } = probe;
    counters.probesFailed++;
    // If helpers do not even send a nack, this member itself may have a network problem (Lifeguard §IV-A).
    awareness.apply(nacksExpected > 0 ? nacksExpected - nacksReceived : 1);
    this.#claims.handleSuspect({
      type: 'suspect',
      incarnation: target.incarnation,
      node: target.name,
      from: self.name,
    });
    this.#finishProbe();
  }

  /** Ends the current probe, and starts the next one if its round has already begun. */
  #finishProbe(): void {
    this.#clearProbe();
    if (!this.#isRoundPending) return;
    this.#isRoundPending = false;
    this.#startProbe();
  }

  #clearProbe(): void {
    for (const timer of this.#probe?.timers ?? []) this.#context.timers.cancel(timer);
    this.#probe = undefined;
  }

  #createPing(seqNo: number, node: string): Ping {
    const { self } = this.#context;
    return { type: 'ping', seqNo, node, source: endpointOf(self), sourceNode: self.name };
  }

  #nextSeqNo(): number {
    this.#seqNo = this.#seqNo >= 0xffff_ffff ? 1 : this.#seqNo + 1;
    return this.#seqNo;
  }
}
