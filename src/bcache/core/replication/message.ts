// The messages between two replicators. Example: b asks a for the updates 6 to 8 with `pull`, and a replies with
// `updates`, or with `tooOld` if it no longer has them. The `state…` messages transfer a full state, which is a copy of
// all records of a node (`full-state.ts`).

import { ByteReader, BytesError, ByteWriter } from '#base';
import { decodeFields, encodeFields, type Field, type Formats, flag, text, varint } from '../record/fields.ts';
import type { Batch } from './log.ts';

/** First byte of every message between replicators. Append only: these numbers are part of the wire format. */
export const MessageType = {
  updates: 1,
  positions: 2,
  pull: 3,
  tooOld: 4,
  // 5 is not used any more.
  stateRequest: 6,
  stateBegin: 7,
  stateChunk: 8,
  stateEnd: 9,
  stateMore: 10,
  stateBusy: 11,
  /** Like `stateRequest`, for the values of some namespaces. */
  spacesRequest: 12,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/** Whether a node has its cluster's data (`readiness.ts`). Append only: these numbers are part of the wire format. */
export const Readiness = {
  ready: 0,
  /** The node is waiting for a peer that has, or may have, data. */
  waiting: 1,
  /** All of the node's peers have reported, and none is both ready and has data. */
  withoutSource: 2,
} as const;

/** The sender's progress through the numbered updates of one origin (one run of a node). */
export interface PositionEntry {
  readonly origin: string;
  /** The sender has seen all updates up to this number. */
  readonly seen: number;
  /** The dot (issue time) of update `seen`. */
  readonly dot: number;
  /**
   * For a live origin in a `positions` message, the sender's log contains every update from this sequence number
   * through `seen`. The wire format reuses the field in other entries: see `StateReach` and `departedEntry`.
   */
  readonly reach: number;
  /** In the sender's own entry: its `Readiness`. Default `ready`. */
  readonly readiness?: number;
  /** Set only in the entry that `statusEntry` creates. */
  readonly status?: Status;
}

/** A `stateBegin` message does not describe the log, so its entries use `reach` to say whether an origin has left. */
export const StateReach = { live: 0, departed: 1 } as const;

/**
 * Encodes a departed origin for a `positions` message. Its updates are no longer in the log, so the entry offers none
 * (`seen` is 0), and `reach` points just past the last update.
 */
export function departedEntry(origin: string, seen: number, dot: number): PositionEntry {
  return { origin, seen: 0, dot, reach: seen + 1 };
}

/** Returns the `seen` that was passed to `departedEntry`. */
export function departedUpdateCount({ reach }: PositionEntry): number {
  return reach - 1;
}

/** The status that a node reports along with its positions. */
export interface Status {
  /** The number of keys that the node holds, excluding those that are about to expire. */
  readonly keys: number;
  /** Whether the node may be missing values that its positions count as seen (`top-up.ts`). */
  readonly isPartial: boolean;
  readonly isClosing: boolean;
  /**
   * The sender guarantees that subsequent records with at least this stamp are not superseded by any update that its
   * positions cover (`voucher.ts`).
   */
  readonly vouchesSince?: number;
}

/**
 * Wraps a status as the position of a nameless departed origin with no updates, which version 0.7.0 ignores. The
 * entry's `dot` carries `vouchesSince`, or 0 if that is unset. It must be the last entry of its message.
 */
export function statusEntry(status: Status): PositionEntry {
  return { origin: '', seen: 0, dot: status.vouchesSince ?? 0, reach: StateReach.departed, status };
}

export function statusOf(entries: readonly PositionEntry[]): Status | undefined {
  return entries.at(-1)?.status;
}

export type Message =
  | {
      readonly type: typeof MessageType.positions;
      readonly wantsReply: boolean;
      /** The sender's cluster time. */
      readonly nowMs: number;
      /** In a reply, the request's `nowMs`. Otherwise 0. */
      readonly echoMs: number;
      readonly entries: readonly PositionEntry[];
    }
  | { readonly type: typeof MessageType.pull; readonly origin: string; readonly from: number; readonly to: number }
  | { readonly type: typeof MessageType.tooOld; readonly origin: string; readonly reach: number }
  | { readonly type: typeof MessageType.stateRequest; readonly id: number; readonly isStale: boolean }
  | { readonly type: typeof MessageType.spacesRequest; readonly id: number; readonly spaces: readonly string[] }
  | { readonly type: typeof MessageType.stateBegin; readonly id: number; readonly entries: readonly PositionEntry[] }
  | {
      readonly type: typeof MessageType.stateChunk;
      readonly id: number;
      /** The part's sequence number. `stateBegin` is 0, followed by the chunks and then `stateEnd`. */
      readonly index: number;
      readonly body: Uint8Array;
    }
  | { readonly type: typeof MessageType.stateEnd; readonly id: number; readonly index: number }
  | { readonly type: typeof MessageType.stateMore; readonly id: number }
  | { readonly type: typeof MessageType.stateBusy; readonly id: number };

const maxEntries = 100_000;
/** An entry has five fields of at least one byte each. */
const minEntryBytes = 5;

/** A time or duration, rounded down to whole milliseconds. */
const milliseconds: Field<number> = {
  write: (writer, value) => writer.varint(Math.max(0, Math.floor(value))),
  read: varint.read,
};

/** Packs a status into one integer: bit 0 is `isClosing`, bit 1 is `isPartial`, and the rest is the key count. */
function packStatus({ keys, isPartial, isClosing }: Status): number {
  return keys * 4 + Number(isPartial) * 2 + Number(isClosing);
}

function unpackStatus(bits: number, vouchesSince: number): Status {
  const status = { keys: Math.floor(bits / 4), isPartial: (bits & 2) !== 0, isClosing: (bits & 1) !== 0 };
  return vouchesSince === 0 ? status : { ...status, vouchesSince };
}

/**
 * Each entry ends with its readiness or, if its origin is empty, with the packed status. In the latter case, its `dot`
 * holds the status's `vouchesSince` (see `statusEntry`).
 */
const entries: Field<readonly PositionEntry[]> = {
  write: (writer, list) => {
    if (list.length > maxEntries)
      throw new BytesError(`message has ${list.length} positions; the limit is ${maxEntries}`);
    writer.varint(list.length);
    for (const { origin, seen, dot, reach, readiness = Readiness.ready, status } of list)
      writer
        .text(origin)
        .varint(seen)
        .varint(dot)
        .varint(reach)
        .varint(status ? packStatus(status) : readiness);
  },
  read: (reader) => {
    const count = reader.varint();
    if (count > maxEntries || count * minEntryBytes > reader.remaining)
      throw new BytesError(
        `invalid position count ${count} with ${reader.remaining} bytes remaining; the limit is ${maxEntries}`,
      );
    return Array.from({ length: count }, () => {
      const entry = { origin: reader.text(), seen: reader.varint(), dot: reader.varint(), reach: reader.varint() };
      if (entry.origin === '') return { ...entry, status: unpackStatus(reader.varint(), entry.dot) };
      const readiness = reader.varint();
      return readiness === Readiness.ready ? entry : { ...entry, readiness };
    });
  },
};

/** All bytes up to the end of the message. */
const rest: Field<Uint8Array> = {
  write: (writer, bytes) => writer.raw(bytes),
  read: (reader) => reader.raw(reader.remaining),
};

/** Strings up to the end of the message. */
const names: Field<readonly string[]> = {
  write: (writer, list) => {
    for (const name of list) writer.text(name);
  },
  read: (reader) => {
    const list: string[] = [];
    while (reader.remaining > 0)
      if (list.push(reader.text()) > maxEntries) throw new BytesError(`message has more than ${maxEntries} names`);
    return list;
  },
};

const formats: Formats<Message> = {
  [MessageType.positions]: { wantsReply: flag, nowMs: milliseconds, echoMs: milliseconds, entries },
  [MessageType.pull]: { origin: text, from: varint, to: varint },
  [MessageType.tooOld]: { origin: text, reach: varint },
  [MessageType.stateRequest]: { id: varint, isStale: flag },
  [MessageType.stateBegin]: { id: varint, entries },
  [MessageType.stateChunk]: { id: varint, index: varint, body: rest },
  [MessageType.stateEnd]: { id: varint, index: varint },
  [MessageType.stateMore]: { id: varint },
  [MessageType.stateBusy]: { id: varint },
  [MessageType.spacesRequest]: { id: varint, spaces: names },
};

export function encodeMessage(message: Message): Uint8Array {
  const initialCapacity = message.type === MessageType.stateChunk ? message.body.length + 16 : 64;
  return encodeFields(formats, message, initialCapacity);
}

/** Decodes any message except updates, which `readBatch` reads. Throws a `BytesError` if it is invalid. */
export function decodeMessage(bytes: Uint8Array): Message {
  return decodeFields(formats, bytes);
}

/** A batch of updates: `u8 1, text origin, varint first, varint count`, then a run of changes. */
export function encodeBatch(origin: string, first: number, count: number, run: Uint8Array): Batch {
  // Allow three UTF-8 bytes per character, plus the type and three varints.
  const maxHeaderBytes = origin.length * 3 + 24;
  const writer = new ByteWriter(run.length + maxHeaderBytes);
  writer.u8(MessageType.updates).text(origin).varint(first).varint(count);
  const runAt = writer.length;
  writer.raw(run);
  return { origin, first, count, bytes: writer.finish(), runAt };
}

/** Reads the header of a batch of updates. The batch retains `bytes`, so pass a copy that nothing else uses. */
export function readBatch(bytes: Uint8Array): Batch {
  // Skip the type byte.
  const reader = new ByteReader(bytes, 1);
  const origin = reader.text();
  const first = reader.varint();
  const count = reader.varint();
  if (first < 1 || count < 1 || count > reader.remaining)
    throw new BytesError(
      `invalid batch: first sequence number ${first}, ${count} changes, ${reader.remaining} bytes remaining`,
    );
  return { origin, first, count, bytes, runAt: reader.offset };
}
