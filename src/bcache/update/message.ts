import type { Change } from '../core/record/change.ts';
import {
  decimal,
  decodeFields,
  duration,
  encodeFields,
  type Formats,
  flag,
  record,
  stamp,
  text,
  varint,
} from '../core/record/fields.ts';
import type { Count } from './count.ts';

/** First byte of a message about updates. Lease messages use types below 48. Append only. */
export const UpdateType = { lock: 48, locked: 49, write: 50, written: 51, count: 52, counted: 53 } as const;

interface KeyedMessage {
  /** The sender's request ID. */
  readonly id: number;
  readonly space: string;
  readonly key: string;
}

/** Messages between a key's coordinator and a node that is updating the key. */
export type UpdateMessage =
  | (KeyedMessage & {
      readonly type: typeof UpdateType.lock;
      /** The stamp (cluster time of the write) of the value that the sender holds; 0 for none. */
      readonly known: number;
      /** How long the update may take before the lock passes to the next node. */
      readonly leaseMs: number;
    })
  | (KeyedMessage & {
      readonly type: typeof UpdateType.locked;
      /** The stamp to assign to the update. */
      readonly stamp: number;
      /** Values with a lower stamp than this have been deleted. */
      readonly floor: number;
      /** The current value, unless the sender of `lock` holds it. */
      readonly record: Change | undefined;
    })
  | (KeyedMessage & {
      readonly type: typeof UpdateType.write;
      /** The new value, or a deletion. Undefined to release the lock without a change. */
      readonly record: Change | undefined;
    })
  /**
   * The reply to `write`. `isWritten` is false if the writer had lost the lock, in which case nothing was written. A
   * coordinator also rejects `lock` and `count` requests with this message.
   */
  | { readonly type: typeof UpdateType.written; readonly id: number; readonly isWritten: boolean }
  | (KeyedMessage & Count & { readonly type: typeof UpdateType.count })
  | {
      readonly type: typeof UpdateType.counted;
      readonly id: number;
      readonly total: number;
      /** The counter's remaining TTL, or 0 if the value is not a number. */
      readonly leftMs: number;
      readonly isCounted: boolean;
    };

const keyedFields = { id: varint, space: text, key: text };
const formats: Formats<UpdateMessage> = {
  [UpdateType.lock]: { ...keyedFields, known: stamp, leaseMs: duration },
  [UpdateType.locked]: { ...keyedFields, stamp, floor: stamp, record },
  [UpdateType.write]: { ...keyedFields, record },
  [UpdateType.written]: { id: varint, isWritten: flag },
  [UpdateType.count]: { ...keyedFields, by: decimal, ttlMs: duration, max: varint },
  [UpdateType.counted]: { id: varint, total: decimal, leftMs: duration, isCounted: flag },
};

export function encodeUpdate(message: UpdateMessage): Uint8Array {
  return encodeFields(formats, message);
}

export function decodeUpdate(bytes: Uint8Array): UpdateMessage {
  return decodeFields(formats, bytes);
}
