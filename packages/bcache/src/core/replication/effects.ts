// The core does nothing itself; it returns what has to be done. Example: a sets k. The replicator of a returns a
// message to all, and the driver sends it to b.

/** What the driver carries out. Messages leave in order. */
export interface Effects {
  /** `to` is undefined for a message to every peer. */
  readonly messages: readonly { readonly to: string | undefined; readonly bytes: Uint8Array }[];
  readonly events: readonly ReplicatorEvent[];
  /** The transfer of a full state can continue. Call `pump` in a later turn. */
  readonly hasMore: boolean;
}

export type ReplicatorEvent =
  | { readonly type: 'sync-start'; readonly peer: string }
  | { readonly type: 'sync-end'; readonly peer: string; readonly records: number; readonly ok: boolean }
  /** A peer has answered a comparison of positions. This node has the time of the cluster. */
  | { readonly type: 'answered'; readonly peer: string }
  /** This node has what its peers have. */
  | { readonly type: 'ready' }
  /** This node's time was adjusted by so much after a message of the peer: forward, or back if it is negative. */
  | { readonly type: 'clocks-differ'; readonly peer: string; readonly adjustedMs: number }
  /** This node was away for so long that it has to take a full state. */
  | { readonly type: 'stale' };

/** Counts since the start. */
export interface ReplicatorStats {
  /** Updates sent, received from other nodes, and of the latter those that were newer than what this node had. */
  sent: number;
  received: number;
  applied: number;
  /** @deprecated Always 0: no record is refused because of its timestamp. */
  readonly refused: number;
  /** @deprecated Always 0, see `refused`. */
  readonly invalidated: number;
  /** @deprecated Always 0, see `refused`. */
  readonly restamped: number;
  /** Requests for missing updates. */
  pulls: number;
  /** Requests for a full state. */
  states: number;
  /** Messages that could not be read. */
  nonsense: number;
}
