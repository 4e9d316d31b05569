import type { Random } from '#base';
import type { BroadcastQueue } from './broadcasts.ts';
import type { Timing } from './config.ts';
import type { EffectSink } from './effects.ts';
import type { Awareness } from './lifeguard.ts';
import type { MemberTable, NodeRecord } from './members.ts';
import type { Alive, SerfMessage, SwimMessage, Tags } from './message.ts';
import type { Timers } from './timers.ts';

/** The functions of the wire codec that the core needs. */
export interface MessageCodec {
  /** Size of the message in a packet, including its type. */
  sizeOf(message: SwimMessage): number;
  encodeTags(tags: Tags): Uint8Array;
  /** Decodes the tags of a member. If they are not a tag map, the bytes are the value of the tag `role`. */
  decodeTags(meta: Uint8Array): Tags;
}

/** Callbacks from the lower layer (SWIM) to the upper one (Serf). */
export interface SwimDelegate {
  onAlive(record: NodeRecord): void;
  onUpdate(record: NodeRecord): void;
  onDead(record: NodeRecord): void;
  onConflict(existing: NodeRecord, other: Alive): void;
  /** Positive if `other` is a later instance of the same member, negative for an earlier one, 0 if this is unknown. */
  compareStarts(other: Alive, existing: NodeRecord): number;
  /** A later instance of this member has taken over its name. */
  onReplaced(other: Alive): void;
  /** Delivers an upper-layer message. `raw` is its received encoding, which can be forwarded unchanged. */
  onUser(body: SerfMessage, raw: Uint8Array | undefined): void;
  /** Fills the remaining space in a packet with upper-layer messages. */
  takeBroadcasts(into: SwimMessage[], budgetBytes: number, overheadBytes: number, maxMessages: number): void;
  readonly hasBroadcasts: boolean;
}

/** Counters for `stats()`. */
export interface SwimCounters {
  probes: number;
  probesFailed: number;
  suspicionsRaised: number;
  suspicionsExpired: number;
  /** Suspicions that would have expired, but the member responded to a ping. */
  suspicionsHeld: number;
  refutes: number;
  /** Indirect probes for other members that got no ack. */
  nacks: number;
  /** Number of process pauses detected. */
  stalls: number;
  /** Claims ignored because they were invalid or the member table was full. */
  claimsRefused: number;
}

/** State shared by the components of the lower layer. */
export interface SwimContext {
  /** The current time. */
  readonly nowMs: number;
  readonly self: NodeRecord;
  readonly timing: Timing;
  /** Number of bytes that encryption and the label add to a packet. */
  readonly packetOverheadBytes: () => number;
  readonly random: Random;
  readonly timers: Timers;
  readonly table: MemberTable;
  /** This member's local health score, which slows down its probes when it may itself be at fault. */
  readonly awareness: Awareness;
  readonly queue: BroadcastQueue;
  readonly effects: EffectSink;
  readonly codec: MessageCodec;
  readonly delegate: SwimDelegate;
  readonly counters: SwimCounters;
  /** All members in the state `suspect`. */
  readonly suspects: Set<NodeRecord>;
  /** Set before this member leaves. Gossip then also goes to members that have just left. */
  isDeparting: boolean;
  /** Whether this member has announced that it left. */
  hasAnnouncedLeave: boolean;
}

/** Overhead for each message in a compound packet. */
export const compoundPartBytes = 2;
/** Size of a checksum, including its type byte. */
export const checksumBytes = 5;
/** Size of the header of a compound packet. */
export const compoundHeaderBytes = 2;
/** Maximum number of messages per compound packet. More would overflow an 8-bit size calculation in Serf 0.9.4. */
export const maxCompoundParts = 127;
