/**
 * The transport between the nodes of a cache. `GossipBus` uses Serf and TCP streams; `MemoryBus` connects caches of one
 * process. Any other transport, for example over a message broker, must pass `test/bus-suite.ts`.
 *
 * Messages may be lost, duplicated and reordered: the replicator repairs this. They must not be changed or invented.
 */
export interface Bus {
  /** The id of this node, if the transport determines it. Default: that of the cache. */
  readonly id?: string;
  /** Opens the transport. From then until `stop` it calls `handlers`. */
  start(handlers: BusHandlers): Promise<void>;
  /** All living members, including this node. */
  members(): readonly BusMember[];
  /** Sends to all other living members. The queue for each is limited: a slow member loses messages. */
  broadcast(bytes: Uint8Array): void;
  /** Sends to one member. Does nothing if it is not connected. */
  send(to: string, bytes: Uint8Array): void;
  /**
   * For a transport on which a starting node may not know of the others: looks for such nodes now, and reports
   * `searching` meanwhile. If this method exists, a closing cache calls it, and stays until a member has its data.
   */
  search?(): void;
  /** Sends the queued messages for at most `timeoutMs`, then leaves the cluster and frees everything. */
  stop(timeoutMs: number): Promise<void>;
  stats(): BusStats;
}

export interface BusMember {
  readonly id: string;
  /** `host:port` of its gossip. Empty if the transport has no addresses. */
  readonly address: string;
  /** `host:port` of its streams, if they have an address of their own. */
  readonly streams?: string;
  /** The version of the messages that it understands, `busProtocol` for this one. Default 3. */
  readonly protocol?: number;
  /**
   * When it started, in milliseconds since 1970. A new member coordinates no updates until all others know it. Default
   * 0.
   */
  readonly startedMs?: number;
}

/**
 * The version of the messages that this node understands. Version 3 is the protocol of release 0.1.0. Members with an
 * earlier one are refused. Version 4 understands messages about nodes that wait for each other, which are sent only to
 * members of this version.
 */
export const busProtocol = 4;
export const minProtocol = 3;
export const waitProtocol = 4;

export interface BusStats {
  /** Messages that were dropped because the queue of a peer was full. */
  readonly overflows: number;
  /** Connections that were refused or closed: another cluster, a wrong key, invalid messages. */
  readonly refusals: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

export const noStats: BusStats = { overflows: 0, refusals: 0, bytesSent: 0, bytesReceived: 0 };

export interface BusHandlers {
  /**
   * A message of a living member. The receiver may keep `bytes`. If it throws, the message was invalid, and the
   * transport closes the connection.
   */
  message(from: string, bytes: Uint8Array): void;
  /** The ids of the other living members. Called after each change. */
  peers(ids: readonly string[]): void;
  /** A member can be reached from now on, or again. */
  connected(peer: string): void;
  /** No other node can send its state: none answered at the start, or all have gone. The search continues. */
  alone(): void;
  /** True while a search may still find members. Until then, the node does not conclude that all nodes are new. */
  searching?(isSearching: boolean): void;
  member(type: 'member-join' | 'member-leave' | 'member-failed', member: BusMember): void;
  /** `peer` is the member that the error concerns. */
  error(error: Error, peer?: string): void;
}
