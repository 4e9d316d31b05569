import type { Random } from '#base';
import { BroadcastQueue } from './broadcasts.ts';
import { Claims, newRecord } from './claims.ts';
import type { Timing } from './config.ts';
import type { MessageCodec, SwimContext, SwimCounters, SwimDelegate } from './context.ts';
import type { EffectSink } from './effects.ts';
import { Gossip } from './gossip.ts';
import { Awareness } from './lifeguard.ts';
import { isUp, MemberTable, type NodeRecord, readVersions } from './members.ts';
import { type Endpoint, type NodeRow, NodeState, type SwimMessage } from './message.ts';
import { Prober } from './prober.ts';
import type { Timers } from './timers.ts';

/** Length of a complete `vsn` field. Members that announce another length are not checked for compatibility. */
const vsnBytes = 6;
/** Each version is stored in one byte. */
const maxVersion = 255;

export interface SwimSetup {
  readonly name: string;
  readonly endpoint: Endpoint;
  /** Encoded tags. */
  readonly meta: Uint8Array;
  /** The protocol versions that this member announces, in six bytes. See `readVersions`. */
  readonly vsn: Uint8Array;
  readonly timing: Timing;
  readonly codec: MessageCodec;
  readonly random: Random;
  readonly delegate: SwimDelegate;
  readonly effects: EffectSink;
  readonly timers: Timers;
  /** Number of bytes that encryption and the label add to a packet. */
  readonly packetOverheadBytes: () => number;
}

/**
 * The membership protocol (Das, Gupta, Motivala: SWIM, 2002; with Lifeguard, 2018). It maintains the list of members
 * and detects failures. It does no I/O: the caller supplies the time and carries out the resulting effects.
 */
export class Swim {
  readonly #context: SwimContext;
  readonly #claims: Claims;
  readonly #gossip: Gossip;
  readonly #prober: Prober;

  constructor(setup: SwimSetup) {
    const { timing, random, timers } = setup;
    const self = newRecord(setup.name, timers.nowMs);
    self.addr = setup.endpoint.addr;
    self.port = setup.endpoint.port;
    self.vsn = setup.vsn;
    this.#context = {
      timers,
      get nowMs() {
        return timers.nowMs;
      },
      self,
      timing,
      random,
      packetOverheadBytes: setup.packetOverheadBytes,
      table: new MemberTable(random),
      awareness: new Awareness(timing.awarenessMaxMultiplier),
      queue: new BroadcastQueue(),
      effects: setup.effects,
      codec: setup.codec,
      delegate: setup.delegate,
      counters: {
        probes: 0,
        probesFailed: 0,
        suspicionsRaised: 0,
        suspicionsExpired: 0,
        suspicionsHeld: 0,
        refutes: 0,
        nacks: 0,
        stalls: 0,
        claimsRefused: 0,
      },
      suspects: new Set(),
      isDeparting: false,
      hasAnnouncedLeave: false,
    };
    this.#claims = new Claims(this.#context);
    this.#gossip = new Gossip(this.#context);
    this.#prober = new Prober(this.#context, this.#claims, this.#gossip);
    this.#claims.announceSelf(setup.meta);
    this.#gossip.start();
    this.#prober.start();
  }

  get table(): MemberTable {
    return this.#context.table;
  }

  get self(): NodeRecord {
    return this.#context.self;
  }

  /** Lifeguard's local health score. 0 is healthy, and higher is worse. */
  get healthScore(): number {
    return this.#context.awareness.score;
  }

  get counters(): Readonly<SwimCounters> {
    return this.#context.counters;
  }

  get queueLength(): number {
    return this.#context.queue.length;
  }

  /** Handles a received message. */
  step(from: Endpoint, message: SwimMessage): void {
    switch (message.type) {
      case 'ping':
        this.#prober.onPing(message, from);
        break;
      case 'indirect-ping':
        this.#prober.onIndirectPing(message, from);
        break;
      case 'ack':
        this.#prober.onAck(message);
        break;
      case 'nack':
        this.#prober.onNack(message.seqNo);
        break;
      case 'user':
        this.#context.delegate.onUser(message.body, message.raw);
        break;
      default:
        this.#claims.handle(message);
    }
  }

  /** Schedules pending gossip and pings. Call it before reading the next timer's deadline. */
  schedulePendingWork(): void {
    this.#gossip.scheduleRound();
    this.#prober.scheduleSuspectPings();
  }

  /** When the next round of probes begins. */
  get nextProbeAtMs(): number {
    return this.#prober.nextRoundAtMs;
  }

  /** Handles the ack of a ping that was sent over TCP. */
  onStreamAck(seqNo: number): void {
    this.#prober.onStreamAck(seqNo);
  }

  /**
   * Handles a process pause of `durationMs`. Responses missed during the pause say nothing about other members, so this
   * cancels the current probe, extends suspicions and worsens the health score by one.
   */
  onProcessPause(durationMs: number): void {
    this.#context.counters.stalls++;
    this.#context.awareness.apply(1);
    this.#claims.postponeSuspicions(durationMs);
    this.#prober.cancelProbe();
  }

  /** Merges another member's list, received in a push/pull (a full state exchange). */
  merge(rows: readonly NodeRow[]): void {
    this.#claims.mergeRows(rows);
  }

  /** Announces new encoded tags. `done` is called when the announcement is no longer being gossiped. */
  setMeta(meta: Uint8Array, done: () => void): void {
    this.#claims.announceSelf(meta, done);
  }

  /** Marks this member as leaving. Call it before the first message about the leave. */
  prepareToLeave(): void {
    this.#context.isDeparting = true;
  }

  /** Sends a message to the other members immediately, bypassing the gossip queue. */
  sendToPeers(message: SwimMessage): void {
    this.#gossip.sendToPeers(message);
  }

  /** Announces that this member is leaving. `done` is called when the message has reached its retransmit limit. */
  leave(done: () => void): void {
    this.#prober.stop();
    // Gossip alone could spend all transmissions on members that have just left.
    this.sendToPeers(this.#claims.announceLeave(done));
  }

  /** Whether any other member is up. */
  get hasPeers(): boolean {
    for (const record of this.table.all()) if (record !== this.self && isUp(record)) return true;
    return false;
  }

  /** Describes the member of a push/pull that uses an incompatible protocol version. Undefined if there is none. */
  findIncompatibility(rows: readonly NodeRow[]): string | undefined {
    const allRows = [...this.table.rows(), ...rows];
    // Find the version ranges that all live members support, then check each member's current versions against them.
    // The "delegate" versions are those of Serf, which runs on top of this protocol.
    let lowestProtocol = 0;
    let highestProtocol = maxVersion;
    let lowestDelegate = 0;
    let highestDelegate = maxVersion;
    for (const row of allRows) {
      if (row.state !== NodeState.alive || row.vsn.length !== vsnBytes) continue;
      const versions = readVersions(row.vsn);
      lowestProtocol = Math.max(lowestProtocol, versions.protocolMin);
      highestProtocol = Math.min(highestProtocol, versions.protocolMax);
      lowestDelegate = Math.max(lowestDelegate, versions.delegateMin);
      highestDelegate = Math.min(highestDelegate, versions.delegateMax);
    }
    for (const row of allRows) {
      if (row.vsn.length !== vsnBytes) continue;
      const { protocolCur, delegateCur } = readVersions(row.vsn);
      if (protocolCur < lowestProtocol || protocolCur > highestProtocol)
        return `member ${row.name} uses protocol ${protocolCur}, but the pool supports ${lowestProtocol} to ${highestProtocol}`;
      if (delegateCur < lowestDelegate || delegateCur > highestDelegate)
        return `member ${row.name} uses Serf protocol ${delegateCur}, but the pool supports ${lowestDelegate} to ${highestDelegate}`;
    }
    return undefined;
  }
}
