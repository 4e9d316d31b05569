import { BytesError } from '#base';
import type { Change } from '../core/record/change.ts';
import {
  decodeFields,
  duration,
  encodeFields,
  type Field,
  type Formats,
  record,
  text,
  varint,
} from '../core/record/fields.ts';

/** First byte of a lease message. Replication messages use types below 32. Append only. */
export const LeaseType = { ask: 32, grant: 33, done: 34, release: 35 } as const;

/** Namespace prefix that marks a lease for a second-tier write. Such names do not refer to real namespaces. */
export const tierLeasePrefix = '\0stored:';

/** What the end of a fill means for the nodes that wait for it. Append only. */
export const LeaseOutcome = {
  /** The fill has stored a value. */
  stored: 0,
  /** The lease passes to the next waiting node. In a reply, it means that the requester is not that node. */
  passOn: 1,
  /** The fill has found no value. */
  empty: 2,
  /** The waiting nodes run their own fillers. */
  fillAlone: 3,
} as const;
export type LeaseOutcome = (typeof LeaseOutcome)[keyof typeof LeaseOutcome];

/**
 * What to do if another node holds the lease: `yes` waits for it, and `no` returns immediately. `refresh` also returns
 * immediately, and means that the requester has a value but needs a newer one. Append only.
 */
export const LeaseWait = { refresh: 0, yes: 1, no: 2 } as const;
export type LeaseWait = (typeof LeaseWait)[keyof typeof LeaseWait];

/**
 * Messages between a node that wants to fill a key (load its value for `getOrSet`) and the key's coordinator, which
 * grants one lease at a time. The coordinator replies to `ask` with `grant`, or with `done` if the node gets no lease.
 * The holder ends its lease with `release`.
 *
 * `id` matches a reply to its request, and `space` is the key's namespace.
 */
export type LeaseMessage =
  | {
      readonly type: typeof LeaseType.ask;
      readonly id: number;
      readonly space: string;
      readonly key: string;
      /** How long the fill may take before other nodes stop waiting for it. */
      readonly leaseMs: number;
      readonly wait: LeaseWait;
    }
  | { readonly type: typeof LeaseType.grant; readonly id: number }
  | {
      readonly type: typeof LeaseType.done;
      readonly id: number;
      readonly outcome: LeaseOutcome;
      /** The stored value, so that the requester need not wait for the update. */
      readonly record: Change | undefined;
    }
  | {
      readonly type: typeof LeaseType.release;
      readonly space: string;
      readonly key: string;
      readonly outcome: LeaseOutcome;
    };

const wait: Field<LeaseWait> = {
  write: varint.write,
  read: (reader) => {
    const value = reader.u8();
    return value === LeaseWait.yes || value === LeaseWait.no ? value : LeaseWait.refresh;
  },
};

const outcome: Field<LeaseOutcome> = {
  write: varint.write,
  read: (reader) => {
    const value = reader.u8();
    if (value > LeaseOutcome.fillAlone) throw new BytesError(`unknown lease outcome ${value}`);
    return value as LeaseOutcome;
  },
};

const formats: Formats<LeaseMessage> = {
  [LeaseType.ask]: { id: varint, space: text, key: text, leaseMs: duration, wait },
  [LeaseType.grant]: { id: varint },
  [LeaseType.done]: { id: varint, outcome, record },
  [LeaseType.release]: { space: text, key: text, outcome },
};

export function encodeLease(message: LeaseMessage): Uint8Array {
  return encodeFields(formats, message);
}

export function decodeLease(bytes: Uint8Array): LeaseMessage {
  return decodeFields(formats, bytes);
}
