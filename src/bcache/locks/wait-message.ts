import { decodeFields, encodeFields, type Field, type Formats, flag, text, varint } from '../core/record/fields.ts';

/** First byte of a deadlock detection message. Update messages use types below 64. Append only. */
export const WaitType = { probe: 64, yield: 65 } as const;

/** A pending lock request. */
export interface Waiter {
  readonly node: string;
  readonly id: number;
  /** True for a fill, false for an update. */
  readonly isFill: boolean;
}

/** A lock that a request is waiting for. */
export interface WaitedLock {
  readonly isFill: boolean;
  readonly space: string;
  readonly key: string;
}

/** Follows a chain of waiting nodes to find out whether it forms a cycle. */
export interface Probe extends WaitedLock {
  readonly type: typeof WaitType.probe;
  /** The request that started the probe. `round` counts the probes sent for that request. */
  readonly from: Waiter;
  readonly round: number;
  /** The request along the chain that must give up if there is a cycle. */
  readonly victim: Waiter;
  /** True if the probe is addressed to the lock's holder, or false if it is addressed to the key's coordinator. */
  readonly isForHolder: boolean;
}

/** Tells the receiver to abandon a lock request in order to break a deadlock. */
export interface Yield {
  readonly type: typeof WaitType.yield;
  readonly id: number;
}

export type WaitMessage = Probe | Yield;

const waiter: Field<Waiter> = {
  write: (writer, { node, id, isFill }) => flag.write(writer.text(node).varint(id), isFill),
  read: (reader) => ({ node: reader.text(), id: reader.varint(), isFill: flag.read(reader) }),
};

const lock = { isFill: flag, space: text, key: text };
const formats: Formats<WaitMessage> = {
  [WaitType.probe]: { ...lock, from: waiter, round: varint, victim: waiter, isForHolder: flag },
  [WaitType.yield]: { id: varint },
};

export function encodeWait(message: WaitMessage): Uint8Array {
  return encodeFields(formats, message);
}

export function decodeWait(bytes: Uint8Array): WaitMessage {
  return decodeFields(formats, bytes);
}
