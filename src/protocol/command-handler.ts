import type { RangeRequest } from './http/range.ts';
/** How the protocols pass requests to a node, and what they get back. */

import type { Caller, Collection, LargeValue } from '#base';
import type { Command, Reply, SessionStamp } from './command.ts';

export const ReadLevel = {
  /** Reads from this node without contacting other nodes. The data may be stale. */
  local: 'local',
  /** Reads from this node while it holds a read lease, which avoids a round trip but relies on clocks. */
  lease: 'lease',
  /** Reads after a quorum has confirmed the leader. (Raft thesis §6.4) */
  linearizable: 'linearizable',
} as const;
export type ReadLevel = (typeof ReadLevel)[keyof typeof ReadLevel];

/** The result of a read. */
export interface Found {
  /** A copy of the value. Throws a `DcacheError` with the code `wrong-type` if the key holds a collection. */
  readonly value: Uint8Array;
  /** Set if `value` is only the part that `ReadOptions.range` selects. */
  readonly wholeLength?: number;
  /** Set if `value` is copied lazily. It must then be accessed before the store changes. */
  readonly large?: LargeValue | undefined;
  /** The key's hash, set, sorted set, list or stream. Valid until the store changes. */
  readonly collection?: Collection | undefined;
  /** The revision of the key's last write. Revisions increase with every write in the cluster. */
  readonly revision: number;
  /** The expiry time in milliseconds of log time (the clock that all nodes share), or 0 if the key never expires. */
  readonly expiresAtMs: number;
  /** The 32 bits that the protocols store with the value. */
  readonly flags: number;
  /** The media type, if it is not one of the common types encoded in `flags`. */
  readonly contentType?: string | undefined;
}

/** A cluster member, as reported to clients. */
export interface ServerInfo {
  /** The node's name. */
  readonly id: string;
  /** The `host:port` address that serves all protocols. */
  readonly rpcAddr: string;
  readonly isLeader: boolean;
  readonly voteStatus: 'Voter' | 'Nonvoter' | 'Staging';
  /** The Raft id of the server. Undefined if the protocol has no field for it. */
  readonly raftId?: number;
}

/** The interface that all protocol servers call. The router implements it. */
export interface CommandHandler {
  /** Applies a write. Rejects with a `DcacheError`. */
  write(command: Command, options?: RequestOptions): Promise<Reply>;
  /** Reads one key. Undefined if it does not exist. */
  read(key: Uint8Array, options?: ReadOptions): Promise<Found | undefined>;
  /** Reads several keys atomically. The results are in the same order as the keys. */
  readMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly (Found | undefined)[]>;
  servers(): readonly ServerInfo[];
}

/** Receives the result of a write: either `resolve` or `reject` is called, once. */
export interface WriteReceiver {
  resolve(reply: Reply): void;
  reject(error: unknown): void;
  /**
   * Called while this node applies a transaction: before each write and after the last, and always before `resolve`. It
   * is not called if the node receives the writes in a snapshot. It must not throw or write.
   */
  readonly observe?: WriteObserver | undefined;
  /** Set if the client pipelines further commands without waiting for this result. */
  readonly order?: WriteOrder | undefined;
}

/** Orders a write among one client's in-flight writes (docs/design/commands.md#overlapping-write-batches). */
export interface WriteOrder {
  /** The previous write's stamp. Unless that write is applied first, this one fails with a `NotAppendedError`. */
  readonly after: SessionStamp | undefined;
  /** This write's stamp, which the node sets as soon as a later write may refer to it. */
  stamp: SessionStamp | undefined;
}

/** A callback that can use `find` to read the state after a transaction's first `applied` writes, at time `stampMs`. */
export type WriteObserver = (applied: number, find: (key: Uint8Array) => Found | undefined, stampMs: number) => void;

export interface RequestOptions {
  /**
   * The time at which the client stops waiting, on the server's `Clock.monotonicMs`. Default: never. The server's own
   * timeout also applies. No write is sent after the deadline, but one that was already sent may still be applied.
   */
  readonly deadlineMs?: number | undefined;
  /** When the request began to wait, if that was before this call. The server's timeout counts from then. */
  readonly sinceMs?: number | undefined;
  /** The client of a write. Without it, the write runs even if its client has given up. */
  readonly caller?: Caller | undefined;
  /**
   * Used only with an external engine. Concurrent requests with the same object keep their order for each key. The
   * engine sets `hasDuplicate` if one of the writes had already been applied, and keeps its queues in `pipeline`.
   */
  readonly order?: { hasDuplicate: boolean; pipeline?: object } | undefined;
  /** Used only with an external engine. Applies nothing, and replies `ok` if the write has run, or else `notFound`. */
  readonly isProbe?: boolean | undefined;
  /** Whether the client has sent this write before, so that another copy may still be on its way. */
  readonly isRepeat?: boolean | undefined;
}

export interface ReadOptions extends RequestOptions {
  /**
   * Read consistency level. Defaults to the server's `--read-consistency`, which is linearizable unless you change it.
   */
  readonly level?: ReadLevel | undefined;
  /**
   * Called with the total size of the values in bytes, before they are copied. If it throws, the read fails with that
   * error. Not called if an external engine holds the data.
   */
  readonly admit?: ((bytes: number) => void) | undefined;
  /** The caller needs only this part of a single value. A handler that omits the rest sets `Found.wholeLength`. */
  readonly range?: RangeRequest | undefined;
}
