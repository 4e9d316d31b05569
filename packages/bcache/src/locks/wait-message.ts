import { decodeFields, encodeFields, type Field, type Formats, flag, text, varint } from '../core/record/fields.js';

/** First byte of a message about nodes that wait for each other. Those about updates are below 64. Append only. */
export const WaitType = { probe: 64, yield: 65 } as const;

/** A request for a lock that waits. */
export interface Waiter {
  readonly node: string;
  readonly id: number;
  /** Whether it is a request to fill a key, in contrast to one to update it. */
  readonly isFill: boolean;
}

/** A lock that some request waits for. */
export interface WaitedLock {
  readonly isFill: boolean;
  readonly space: string;
  readonly key: string;
}

/** Looks for a chain of waiting nodes that leads back to its beginning. */
export interface Probe extends WaitedLock {
  readonly type: typeof WaitType.probe;
  /** The request at which it began, and how often it was sent for this request. */
  readonly from: Waiter;
  readonly round: number;
  /** The request on the way that gives up if the chain is closed. */
  readonly victim: Waiter;
  /** Whether the receiver holds the lock. Otherwise it coordinates the key. */
  readonly isForHolder: boolean;
}

/** The receiver's request has to give up. */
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
