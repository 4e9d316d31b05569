/**
 * The messages exchanged by members, in the lower layer (SWIM) and the upper layer (Serf). `lTime` fields are Lamport
 * times. The names are those of memberlist and Serf. The codec converts them to bytes. Messages are immutable, because
 * queues and packets share them.
 */

/** The address of a member. */
export interface Endpoint {
  /**
   * 4 or 16 bytes, exactly as announced by the member. Peers compare the bytes, so an IPv4 address with 16 bytes must
   * keep this form.
   */
  readonly addr: Uint8Array;
  readonly port: number;
}

export interface Ping {
  readonly type: 'ping';
  readonly seqNo: number;
  /** The expected name of the receiver. Empty if it does not matter. */
  readonly node: string;
  /** The address for the ack. By default, the source of the datagram. */
  readonly source?: Endpoint;
  readonly sourceNode?: string;
}

/** Asks the receiver to ping `target` on the sender's behalf. */
export interface IndirectPing {
  readonly type: 'indirect-ping';
  readonly seqNo: number;
  readonly node: string;
  readonly target: Endpoint;
  /** Whether the requester supports nacks. */
  readonly nack: boolean;
  readonly source?: Endpoint;
  readonly sourceNode?: string;
}

export interface Ack {
  readonly type: 'ack';
  readonly seqNo: number;
}

/** Reports that the target of an indirect ping did not respond. */
export interface Nack {
  readonly type: 'nack';
  readonly seqNo: number;
}

export interface Suspect {
  readonly type: 'suspect';
  readonly incarnation: number;
  readonly node: string;
  readonly from: string;
}

export interface Alive extends Endpoint {
  readonly type: 'alive';
  readonly incarnation: number;
  readonly node: string;
  /** Encoded tags. At most 512 bytes. */
  readonly meta: Uint8Array;
  /** Protocol versions: min, max and current of the membership layer, then of Serf. Exactly six bytes. */
  readonly vsn: Uint8Array;
}

export interface Dead {
  readonly type: 'dead';
  readonly incarnation: number;
  readonly node: string;
  /** Equal to `node` if the member left voluntarily. */
  readonly from: string;
}

/** A message of the upper layer, which the lower layer transports. */
export interface User {
  readonly type: 'user';
  readonly body: SerfMessage;
  /** The received bytes, without the leading type byte. They are forwarded unchanged. */
  readonly raw?: Uint8Array;
}

/** A statement about the member `node`. A higher `incarnation` supersedes it, and only that member can raise it. */
export type Claim = Alive | Suspect | Dead;
export type SwimMessage = Ping | IndirectPing | Ack | Nack | Claim | User;

/** These numbers are part of the wire protocol and must not change. */
export const NodeState = { alive: 0, suspect: 1, dead: 2, left: 3 } as const;
export type NodeState = (typeof NodeState)[keyof typeof NodeState];

/** A row of the member table in a push/pull, which is an exchange of complete state between two members. */
export interface NodeRow extends Endpoint {
  readonly name: string;
  readonly incarnation: number;
  readonly meta: Uint8Array;
  readonly state: NodeState;
  readonly vsn: Uint8Array;
}

export interface LeaveIntent {
  readonly type: 'leave';
  readonly lTime: number;
  readonly node: string;
  /** Whether to remove the member from the list entirely, instead of listing it as left. */
  readonly prune: boolean;
}

export interface JoinIntent {
  readonly type: 'join';
  readonly lTime: number;
  readonly node: string;
}

export interface UserEventMessage {
  readonly type: 'user-event';
  readonly lTime: number;
  readonly name: string;
  readonly payload: Uint8Array;
  /** Whether a listener may skip all but the newest of several events with this name. */
  readonly coalesce: boolean;
}

/** A filter for the receivers of a query. All filters must match. */
export type QueryFilter =
  | { readonly kind: 'nodes'; readonly names: readonly string[] }
  | { readonly kind: 'tag'; readonly tag: string; readonly expression: string }
  | { readonly kind: 'unknown' };

export const QueryFlag = { ack: 1, noBroadcast: 2 } as const;

export interface QueryMessage {
  readonly type: 'query';
  readonly lTime: number;
  readonly id: number;
  readonly origin: Endpoint;
  readonly sourceNode: string;
  readonly filters: readonly QueryFilter[];
  /** Bits of `QueryFlag`. */
  readonly flags: number;
  /** Number of other members through which each response is also relayed. */
  readonly relayFactor: number;
  readonly timeoutMs: number;
  readonly name: string;
  readonly payload: Uint8Array;
}

export interface QueryResponse {
  readonly type: 'query-response';
  readonly lTime: number;
  readonly id: number;
  readonly from: string;
  /** 1 for an ack, 0 for a response. */
  readonly flags: number;
  readonly payload: Uint8Array;
}

/** A response that is also sent through a third member, in case the direct message gets lost. */
export interface Relay {
  readonly type: 'relay';
  readonly destination: Endpoint;
  readonly destinationName: string;
  readonly response: QueryResponse;
  /** The inner message as received, to be passed on unchanged. */
  readonly inner?: Uint8Array;
}

export type SerfMessage = LeaveIntent | JoinIntent | UserEventMessage | QueryMessage | QueryResponse | Relay;

/** All events with one Lamport time. */
export interface EventSlot {
  readonly lTime: number;
  readonly events: readonly { readonly name: string; readonly payload: Uint8Array }[];
}

/** The data of the upper layer in a push/pull. */
export interface SerfState {
  readonly lTime: number;
  readonly eventLTime: number;
  readonly queryLTime: number;
  /** The Lamport time of each member's latest join or leave intent. */
  readonly statusLTimes: ReadonlyMap<string, number>;
  readonly leftMembers: readonly string[];
  readonly events: readonly (EventSlot | undefined)[];
}

/** The complete state of one member in a push/pull. */
export interface PushPullState {
  /** Whether the exchange is part of a join, as opposed to a routine sync. */
  readonly join: boolean;
  readonly nodes: readonly NodeRow[];
  /** Absent if the peer sent no Serf state, in which case the upper layer merges nothing. */
  readonly serf?: SerfState;
}

export type Tags = ReadonlyMap<string, string>;
