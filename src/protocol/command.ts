/**
 * The protocol-independent commands and replies. Each protocol converts its requests to these commands, and these
 * replies to its responses. The lower layers know nothing about protocols, and treat keys and values as opaque bytes.
 *
 * "Log time" is the clock that all nodes share, given by the timestamps of the log entries. The "revision" is a
 * cluster-wide counter that increases with every write, and a key's revision is that of its last write. "Thesis" refers
 * to Diego Ongaro's dissertation on Raft.
 */

import type { ItemsUpdate, Update } from './update.ts';

// Append only: these numbers are in the log.
export const CommandType = {
  set: 1,
  delete: 2,
  touch: 3,
  openSession: 4,
  closeSession: 5,
  configure: 6,
  setMany: 7,
  load: 8,
  clear: 9,
  update: 10,
  transaction: 11,
  flush: 12,
  swap: 13,
  renew: 14,
  raise: 15,
  prepare: 16,
  seal: 17,
  salvage: 18,
} as const;
export type CommandType = (typeof CommandType)[keyof typeof CommandType];

// Append only: these numbers are in the log.
export const ConditionType = {
  /** Only if the key is missing. */
  absent: 1,
  /** Only if the key exists. */
  present: 2,
  /** Only if the key has this revision. */
  revision: 3,
} as const;
export type ConditionType = (typeof ConditionType)[keyof typeof ConditionType];

/**
 * A condition for a write. If it is false when the write is applied, the reply is `preconditionFailed` and nothing
 * changes.
 */
export interface Condition {
  readonly type: ConditionType;
  /** The required revision for `ConditionType.revision`, else 0. */
  readonly revision: number;
}

export const ifAbsent: Condition = { type: ConditionType.absent, revision: 0 };
export const ifPresent: Condition = { type: ConditionType.present, revision: 0 };

/**
 * Identifies a client's write, so that it is applied only once even if it is retried (Thesis §6.3). A client can have
 * several writes in flight, and uses `lowestUnanswered` to indicate which replies it no longer needs.
 */
export interface SessionStamp {
  /** The revision at which the session was opened. Unique in the cluster. */
  readonly session: number;
  /** The write's sequence number within the session, starting at 1. */
  readonly sequence: number;
  /** The client will not retry writes with a lower sequence number. */
  readonly lowestUnanswered: number;
  /**
   * The sequence number of a write that must be applied first. If it was not, this write permanently fails with
   * `outOfOrder`.
   */
  readonly after?: number | undefined;
}

/**
 * Identifies an HTTP client's write, so that it is applied only once even if it is retried on another node
 * (draft-ietf-httpapi-idempotency-key-header). Both fields are the first 16 bytes of a SHA-256 hash.
 */
export interface IdempotencyStamp {
  /** Hash of the `Idempotency-Key`. */
  readonly key: Uint8Array;
  /** Hash of the whole request. A different request with the same key is rejected. */
  readonly fingerprint: Uint8Array;
}

/** Size of each field of an `IdempotencyStamp`. */
export const idempotencyBytes = 16;

/** The `ttlMs` value that requests no expiry, overriding the node's default TTL. It is logged as 0. */
export const noTtl: number = Number.MAX_SAFE_INTEGER;

/**
 * Stores a value. Always create this command with all fields in this order, including undefined ones, so that all set
 * commands share one hidden class in V8. This makes the write path faster.
 */
export interface SetCommand {
  readonly type: typeof CommandType.set;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /**
   * The TTL in milliseconds, measured from the log entry's timestamp. In the log, 0 means no expiry. In a client's
   * request, 0 selects the node's default TTL, and `noTtl` means no expiry.
   */
  readonly ttlMs: number;
  /** 32 bits that the protocols store with a value. The lower layers do not interpret them. */
  readonly flags: number;
  readonly condition?: Condition | undefined;
  readonly session?: SessionStamp | undefined;
  readonly idempotency?: IdempotencyStamp | undefined;
}

/** The optional fields shared by single-key writes. */
export interface WriteHead {
  readonly condition?: Condition | undefined;
  readonly session?: SessionStamp | undefined;
  readonly idempotency?: IdempotencyStamp | undefined;
}

export interface DeleteCommand extends WriteHead {
  readonly type: typeof CommandType.delete;
  readonly key: Uint8Array;
}

/** Keys that were read recently. They are in the log, so that all nodes evict in the same order. */
export interface TouchCommand {
  readonly type: typeof CommandType.touch;
  readonly keys: readonly Uint8Array[];
  /**
   * The number of bytes by which the S3-FIFO eviction policy grows its queue for new entries, or shrinks it if
   * negative. A node derives this integer from its cache misses (`Store.takeMissedBytes`).
   */
  readonly missedBytes?: number | undefined;
}

export interface OpenSessionCommand {
  readonly type: typeof CommandType.openSession;
  /** The session expires after this time without a write, in milliseconds of log time. */
  readonly ttlMs: number;
}

export interface CloseSessionCommand {
  readonly type: typeof CommandType.closeSession;
  /** The session's ID, as in `SessionStamp.session`. */
  readonly id: number;
}

/** Sets the cache's limits. They are logged so that all nodes evict the same entries, regardless of local options. */
export interface ConfigureCommand {
  readonly type: typeof CommandType.configure;
  /** Limit for the logical size of all entries. */
  readonly maxBytes: number;
  /** The eviction policy's name. Unless `only` is set, a stored policy can change only while the cache is empty. */
  readonly eviction: string;
  /** Changes only this setting, so that a node with a stale value of the other setting does not revert it. */
  readonly only?: 'maxBytes' | 'eviction' | undefined;
}

/** An entry of a `SetManyCommand`, with the same fields as a set. */
export interface EntryWrite {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly ttlMs: number;
  readonly flags: number;
  readonly condition?: Condition | undefined;
}

/**
 * Writes all entries or none, after checking all conditions, sizes and free space. The keys must be distinct. They get
 * consecutive revisions, and the reply contains the last one.
 */
export interface SetManyCommand {
  readonly type: typeof CommandType.setMany;
  readonly sets: readonly EntryWrite[];
  readonly session?: SessionStamp | undefined;
}

/**
 * Loads entries from a saved snapshot. An entry is skipped if it does not fit, or if its key exists, so that concurrent
 * client writes take precedence. The reply's `count` is the number of entries written.
 */
export interface LoadCommand {
  readonly type: typeof CommandType.load;
  /** The entries to load. Their conditions are ignored. */
  readonly entries: readonly EntryWrite[];
  readonly session?: SessionStamp | undefined;
}

/** Deletes every entry, but preserves the sessions, revision, limits and log time. */
export interface ClearCommand {
  readonly type: typeof CommandType.clear;
  readonly session?: SessionStamp | undefined;
}

/** Deletes every entry of one database. */
export interface FlushCommand {
  readonly type: typeof CommandType.flush;
  readonly database: number;
  readonly session?: SessionStamp | undefined;
}

/** Swaps the entries of two databases, preserving revisions, TTLs and the eviction order. */
export interface SwapCommand {
  readonly type: typeof CommandType.swap;
  readonly databases: readonly [number, number];
  /**
   * If set, the swap fails with `preconditionFailed` when a key would be invalid in its new database, and the reply's
   * `value` is that key. Absent only in logs from earlier versions.
   */
  readonly checksKeys?: true | undefined;
  readonly session?: SessionStamp | undefined;
}

/**
 * Resets the state when acknowledged writes may have been lost. Removes all entries, sessions and idempotency keys, but
 * preserves the limits and log time. The revision jumps by more than the number of lost writes, so that every new
 * revision is higher than any issued before.
 */
export interface RenewCommand {
  readonly type: typeof CommandType.renew;
}

/** Like `RenewCommand`, but keeps the entries, although they may be missing the last acknowledged writes. */
export interface SalvageCommand {
  readonly type: typeof CommandType.salvage;
}

/**
 * Raises the feature level, which determines the commands that the log may contain (see `levels.ts`). The node that
 * bootstraps a cluster writes it. In a cluster created by an earlier version, the first command that needs a level has
 * the same effect.
 */
export interface RaiseCommand {
  readonly type: typeof CommandType.raise;
  readonly level: number;
}

/**
 * Tells all nodes that a backup handover to another cluster has started or stopped. It changes no state. The leader
 * appends no writes while the log is sealed.
 */
export interface SealCommand {
  readonly type: typeof CommandType.seal;
  readonly isSealed: boolean;
}

/**
 * Announces an update to a large collection, without changing anything. Each node starts computing the result in the
 * background, so that the update itself is quick.
 */
export interface PrepareCommand {
  readonly type: typeof CommandType.prepare;
  readonly key: Uint8Array;
  readonly update: ItemsUpdate;
}

/** An operation on the value of one key. */
export interface UpdateCommand extends WriteHead {
  readonly type: typeof CommandType.update;
  readonly key: Uint8Array;
  readonly update: Update;
  /** The TTL of a value that the update creates without an expiry of its own, in milliseconds. */
  readonly newTtlMs?: number | undefined;
}

/** A condition for one key in a transaction. */
export interface Check {
  readonly key: Uint8Array;
  readonly condition: Condition;
}

/** The commands that a transaction can contain. They have no stamps of their own. */
export type TransactionWrite =
  SetCommand | SetManyCommand | DeleteCommand | UpdateCommand | ClearCommand | FlushCommand;

/**
 * Makes a transaction all-or-nothing under the `none` and `volatile` eviction policies: only its first change can be
 * rejected because the cache is full.
 */
export interface Atomic {
  /** The writes are applied even if the cache is full. */
  readonly mayExceed: boolean;
  /**
   * The encoded results of the commands that other nodes asked the leader to run (see `resp/job-codec.ts`). When a node
   * applies its receipt, it knows that those commands took effect, even if the leader fails before it replies.
   */
  readonly receipts: readonly Uint8Array[];
}

/** The default `Atomic`: it respects the memory limit and has no receipts. */
export const atomically: Atomic = { mayExceed: false, receipts: [] };

/**
 * Applies all `writes` atomically and in order if all `checks` pass. The reply's `results` contains one reply per
 * write. If a check fails, nothing is applied, and the reply's `count` is the index of the first failed check.
 */
export interface TransactionCommand {
  readonly type: typeof CommandType.transaction;
  readonly checks: readonly Check[];
  readonly writes: readonly TransactionWrite[];
  /** If this is unset and there are no checks, the writes are independent and merely share a log entry. */
  readonly atomic?: Atomic | undefined;
  readonly session?: SessionStamp | undefined;
}

/** The commands in the log. */
export type Command =
  | SetCommand
  | DeleteCommand
  | TouchCommand
  | OpenSessionCommand
  | CloseSessionCommand
  | ConfigureCommand
  | SetManyCommand
  | LoadCommand
  | ClearCommand
  | UpdateCommand
  | TransactionCommand
  | FlushCommand
  | SwapCommand
  | RenewCommand
  | SalvageCommand
  | RaiseCommand
  | SealCommand
  | PrepareCommand;

/** The commands that can have a session stamp. */
export type StampedCommand =
  | SetCommand
  | DeleteCommand
  | SetManyCommand
  | LoadCommand
  | ClearCommand
  | UpdateCommand
  | TransactionCommand
  | FlushCommand
  | SwapCommand;

/** Returns the command with this session stamp. */
export function withSession(command: StampedCommand, session: SessionStamp): StampedCommand {
  if (command.type !== CommandType.set) return { ...command, session };
  // List the fields in order instead of spreading them, to keep the hidden class (see `SetCommand`).
  const { type, key, value, ttlMs, flags, condition, idempotency } = command;
  return { type, key, value, ttlMs, flags, condition, session, idempotency };
}

/** Whether a command accepts a session stamp, which ensures that it is applied only once. */
export function takesSession(command: Command): command is StampedCommand {
  switch (command.type) {
    case CommandType.set:
    case CommandType.delete:
    case CommandType.setMany:
    case CommandType.load:
    case CommandType.clear:
    case CommandType.update:
    case CommandType.transaction:
    case CommandType.flush:
    case CommandType.swap:
      return true;
    default:
      return false;
  }
}

// Append only: these numbers are in messages between nodes and in sessions.
export const ReplyType = {
  /** The write was applied. `revision` is the key's new revision, or the deletion's revision. */
  ok: 1,
  notFound: 2,
  /** The condition failed. `revision` is the key's current revision, or 0 if the key is missing. */
  preconditionFailed: 3,
  /** The cache is full, and its policy cannot evict any more entries. */
  full: 4,
  /** The session is unknown or has expired, so it is unknown whether the command was applied before. */
  sessionExpired: 5,
  /** A key or value exceeds the limits of the store. */
  tooLarge: 6,
  /** The `Idempotency-Key` was already used for a different request. Nothing was done. */
  keyReused: 7,
  /** All stored `Idempotency-Key`s are too recent to be removed. Nothing was done. */
  busy: 8,
  /**
   * A numeric operation failed. Nothing was done. `count` is unset if the value is not a decimal 64-bit integer, 1 if
   * the result would overflow, 2 if a score would be NaN, and 3 if a numeric sort found a non-number.
   */
  notInteger: 9,
  /** The key holds a value of a different type. Nothing was done. */
  wrongType: 10,
  /** The write identified by `SessionStamp.after` was not applied first. Nothing was done. */
  outOfOrder: 11,
} as const;
export type ReplyType = (typeof ReplyType)[keyof typeof ReplyType];

/** The result of a command. It is the same on every node. */
export interface Reply {
  readonly type: ReplyType;
  /** 0 if the type has no revision. */
  readonly revision: number;
  /**
   * For a `load`, the number of entries written. For a rejected `setMany` or `transaction`, the index of the set or
   * check that failed. For an `update`, the meaning depends on the update type.
   */
  readonly count?: number | undefined;
  /** The value returned by an `update`. Its meaning depends on the update type. */
  readonly value?: Uint8Array | undefined;
  /** For an applied `transaction`: one reply for each write. */
  readonly results?: readonly Reply[] | undefined;
}
