import type { Clock } from '#base';

/**
 * The transport between cache nodes. `GossipBus` uses Serf and TCP streams, and `MemoryBus` connects caches within one
 * process. A custom transport, such as a message broker, must pass `test/bus-suite.ts`.
 *
 * A transport may lose, duplicate or reorder messages, because the replicator recovers from that. It must never alter
 * or fabricate a message.
 */
export interface Bus {
  /** This node's ID, if the transport assigns it. Defaults to the cache's ID. */
  readonly id?: string;
  /** Opens the transport, which then calls `handlers` until you call `stop`. A cache always passes `settings`. */
  start(handlers: BusHandlers, settings?: BusSettings): Promise<void>;
  /** Returns all live members, including this node. */
  members(): readonly BusMember[];
  /** Sends to all other live members. Each member's queue is bounded, so a slow member loses messages. */
  broadcast(bytes: Uint8Array): void;
  /**
   * Sends to one member. Does nothing if it is not connected. A message that `isUrgent` does not depend on earlier
   * messages, and a caller is waiting for it, so a transport may send it ahead of its queue.
   */
  send(to: string, bytes: Uint8Array, isUrgent?: boolean): void;
  /**
   * Implement this if a starting node may not know about existing nodes. It should look for such new nodes immediately,
   * and report `searching` while it does. A closing cache calls it and waits until a member has received its data.
   */
  search?(): void;
  /** Flushes queued messages for up to `timeoutMs`, then leaves the cluster and releases all resources. */
  stop(timeoutMs: number): Promise<void>;
  stats(): BusStats;
}

/** The cache's options that concern its transport. */
export interface BusSettings {
  readonly id: string;
  readonly cluster: string;
  readonly maxQueueBytes: number;
  readonly clock: Clock;
}

export interface BusMember {
  readonly id: string;
  /** The member's gossip address as `host:port`. Empty if the transport has no addresses. */
  readonly address: string;
  /** The member's stream address as `host:port`, if streams use a separate address. */
  readonly streams?: string;
  /** The protocol version that the member supports (`busProtocol` for this release). */
  readonly protocol?: number;
  /**
   * The member's start time, as Unix time in milliseconds. A new member does not coordinate updates until all other
   * members know about it. Default 0.
   */
  readonly startedMs?: number;
}

/**
 * The protocol version that this node supports. `minProtocol` is the version of release 0.13.0, and members with an older
 * version are rejected.
 */
export const busProtocol = 6;
/** The first version in which a node on a Redis bus announces its database. */
export const databaseProtocol = 6;
export const minProtocol = 5;

/** How long replication is interrupted before a transport calls `stalled`. */
export const stalledSeconds = 10;

export interface BusStats {
  /** Number of messages dropped because a peer's queue was full. */
  readonly overflows: number;
  /** Number of connections rejected or closed because of a cluster name mismatch, a wrong key or invalid messages. */
  readonly refusals: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

export const noStats: BusStats = { overflows: 0, refusals: 0, bytesSent: 0, bytesReceived: 0 };

export interface BusHandlers {
  /**
   * Called with each message from a live member. The handler may retain `bytes`. It throws if the message is invalid,
   * and the transport then closes the connection.
   */
  message(from: string, bytes: Uint8Array): void;
  /** Called after each membership change with the IDs of the other live members. */
  peers(ids: readonly string[]): void;
  /** Called when a member becomes reachable, including after a reconnect. */
  connected(peer: string): void;
  /**
   * Called when no node is available to send its state, because none responded at startup or all have left. Discovery
   * continues.
   */
  alone(): void;
  /**
   * Pass true while discovery may still find members. During that time, the node does not assume that the cluster is
   * new.
   */
  searching?(isSearching: boolean): void;
  member(type: 'member-join' | 'member-leave' | 'member-failed', member: BusMember): void;
  /** Reports an error. `peer` is the affected member. */
  error(error: Error, peer?: string): void;
  /** Called once when replication has been interrupted for 10 seconds. `error` must have been reported already. */
  stalled?(error: Error): void;
  /** Called once when replication works again after `stalled`. `message` tells that to the operator. */
  resumed?(message: string): void;
}
