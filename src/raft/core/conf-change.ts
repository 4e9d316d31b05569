import { ByteReader, ByteWriter } from '#base';
import { EntryType, type NodeId, noBytes } from './message.ts';

// These numbers are part of the protocol. Add new values at the end, and never renumber.
export const ConfChangeType = {
  /** Adds a voter, or promotes a learner to a voter. */
  addNode: 0,
  removeNode: 1,
  /** Leaves the membership unchanged. Applications can use it to send `context` through the log. */
  updateNode: 2,
  /** Adds a learner, or demotes a voter to a learner. */
  addLearner: 3,
} as const;
export type ConfChangeType = (typeof ConfChangeType)[keyof typeof ConfChangeType];

// These numbers are part of the protocol. Add new values at the end, and never renumber.
export const Transition = {
  /** Applies a single change directly. Uses a joint configuration for several changes, and leaves it automatically. */
  auto: 0,
  /** Uses a joint configuration and leaves it automatically. */
  jointImplicit: 1,
  /** Uses a joint configuration and leaves it when an empty `ConfChangeV2` is proposed. */
  jointExplicit: 2,
} as const;
export type Transition = (typeof Transition)[keyof typeof Transition];

/** A change to a single member. */
export interface ConfChangeSingle {
  readonly type: ConfChangeType;
  /** A change with node ID 0 is a no-op. */
  readonly nodeId: NodeId;
}

/** A change to a single member that does not use a joint configuration. (Thesis §4.1) */
interface ConfChangeV1 extends ConfChangeSingle {
  /** Application data, which Raft does not interpret. */
  readonly context?: Uint8Array;
}

/**
 * An arbitrary membership change. An empty change with the transition `auto` leaves a joint configuration. (Thesis
 * §4.3)
 */
export interface ConfChangeV2 {
  /** Default `auto`. */
  readonly transition?: Transition;
  readonly changes: readonly ConfChangeSingle[];
  /** Application data, which Raft does not interpret. */
  readonly context?: Uint8Array;
}

export type ConfChange = ConfChangeV1 | ConfChangeV2;

/** The same change as a `ConfChangeV2`. */
export function asConfChangeV2(change: ConfChange): ConfChangeV2 {
  if ('changes' in change) return change;
  const changes = [{ type: change.type, nodeId: change.nodeId }];
  return change.context === undefined ? { changes } : { changes, context: change.context };
}

/** The type of the entry that contains the change. */
export function confChangeEntryType(change: ConfChange): EntryType {
  return 'changes' in change ? EntryType.confChangeV2 : EntryType.confChange;
}

/** Whether the change leaves a joint configuration. */
export function leavesJoint(change: ConfChangeV2): boolean {
  return change.changes.length === 0 && (change.transition ?? Transition.auto) === Transition.auto;
}

/** Returns the options of the joint configuration that the change enters, or undefined for a simple change. */
export function jointOptionsOf(change: ConfChangeV2): { readonly autoLeave: boolean } | undefined {
  const transition = change.transition ?? Transition.auto;
  if (transition === Transition.auto && change.changes.length <= 1) return undefined;
  return { autoLeave: transition !== Transition.jointExplicit };
}

// The encoding matches etcd's raftpb.ConfChange and ConfChangeV2 (protobuf), so that any protobuf tool can read it:
//   V1: 0x10 type, 0x18 node id, [0x22 length context]
//   V2: 0x08 transition, { 0x12 length { 0x08 type, 0x10 node id } }*, [0x1a length context]
// Integers are varints. An unknown field is an error: a node must not apply a change that it understands only in part.
const V1Tag = { type: 0x10, nodeId: 0x18, context: 0x22 } as const;
const V2Tag = { transition: 0x08, change: 0x12, context: 0x1a } as const;
const SingleTag = { type: 0x08, nodeId: 0x10 } as const;

/** Encodes the `data` of a configuration entry. */
export function encodeConfChange(change: ConfChange): Uint8Array {
  const writer = new ByteWriter(32);
  if ('changes' in change) {
    writer.u8(V2Tag.transition).varint(change.transition ?? Transition.auto);
    for (const single of change.changes) {
      const inner = new ByteWriter(16)
        .u8(SingleTag.type)
        .varint(single.type)
        .u8(SingleTag.nodeId)
        .varint(single.nodeId);
      writer.u8(V2Tag.change).bytes(inner.finish());
    }
    if (change.context !== undefined && change.context.length > 0) writer.u8(V2Tag.context).bytes(change.context);
  } else {
    writer.u8(V1Tag.type).varint(change.type).u8(V1Tag.nodeId).varint(change.nodeId);
    if (change.context !== undefined && change.context.length > 0) writer.u8(V1Tag.context).bytes(change.context);
  }
  return writer.copy();
}

/** Decodes the `data` of a configuration entry. Returns undefined if it is invalid: it may come from a peer. */
export function decodeConfChange(type: EntryType, data: Uint8Array): ConfChange | undefined {
  try {
    if (type === EntryType.confChange) return decodeV1(new ByteReader(data));
    if (type === EntryType.confChangeV2) return decodeV2(new ByteReader(data));
  } catch {
    // The data is truncated or malformed.
  }
  return undefined;
}

function decodeV1(reader: ByteReader): ConfChangeV1 | undefined {
  let type: ConfChangeType | undefined = ConfChangeType.addNode;
  let nodeId: NodeId = 0;
  let context = noBytes;
  while (reader.remaining > 0) {
    const tag = reader.u8();
    if (tag === V1Tag.type) type = knownType(reader.varint());
    else if (tag === V1Tag.nodeId) nodeId = reader.varint();
    else if (tag === V1Tag.context) context = reader.bytes().slice();
    else return undefined;
  }
  if (type === undefined) return undefined;
  return context.length > 0 ? { type, nodeId, context } : { type, nodeId };
}

function decodeV2(reader: ByteReader): ConfChangeV2 | undefined {
  let transition: number = Transition.auto;
  const changes: ConfChangeSingle[] = [];
  let context = noBytes;
  while (reader.remaining > 0) {
    const tag = reader.u8();
    if (tag === V2Tag.transition) transition = reader.varint();
    else if (tag === V2Tag.change) {
      const single = decodeSingle(new ByteReader(reader.bytes()));
      if (single === undefined) return undefined;
      changes.push(single);
    } else if (tag === V2Tag.context) context = reader.bytes().slice();
    else return undefined;
  }
  if (
    transition !== Transition.auto &&
    transition !== Transition.jointImplicit &&
    transition !== Transition.jointExplicit
  )
    return undefined;
  return context.length > 0 ? { transition, changes, context } : { transition, changes };
}

function decodeSingle(reader: ByteReader): ConfChangeSingle | undefined {
  let type: ConfChangeType | undefined = ConfChangeType.addNode;
  let nodeId: NodeId = 0;
  while (reader.remaining > 0) {
    const tag = reader.u8();
    if (tag === SingleTag.type) type = knownType(reader.varint());
    else if (tag === SingleTag.nodeId) nodeId = reader.varint();
    else return undefined;
  }
  return type === undefined ? undefined : { type, nodeId };
}

function knownType(value: number): ConfChangeType | undefined {
  return value >= ConfChangeType.addNode && value <= ConfChangeType.addLearner ? (value as ConfChangeType) : undefined;
}
