// The core performs no I/O, and returns effects instead. For example, after a `set`, the replicator returns a broadcast
// message for the driver to send.

/** Work for the driver. Messages must be sent in order. */
export interface Effects {
  /** `to` is undefined for a message to every peer. */
  readonly messages: readonly { readonly to: string | undefined; readonly bytes: Uint8Array }[];
  readonly events: readonly ReplicatorEvent[];
  /** Whether a state transfer has more work to do. If so, call `pump` in a later event loop turn. */
  readonly hasMore: boolean;
}

export type ReplicatorEvent =
  | { readonly type: 'sync-start'; readonly peer: string }
  | { readonly type: 'sync-end'; readonly peer: string; readonly records: number; readonly ok: boolean }
  /** A peer replied to a positions request, so this node now has the cluster time. */
  | { readonly type: 'answered'; readonly peer: string }
  /** This node has caught up with its peers. */
  | { readonly type: 'ready' }
  /** A message from the peer moved this node's time by `adjustedMs`: forward if positive, backward if negative. */
  | { readonly type: 'clocks-differ'; readonly peer: string; readonly adjustedMs: number }
  /** This node was disconnected for so long that it needs a full state. */
  | { readonly type: 'stale' };

/** Counters since startup. */
export interface ReplicatorStats {
  /**
   * Number of updates sent and received. `applied` counts the received updates that were newer than this node's data.
   */
  sent: number;
  received: number;
  applied: number;
  /** Requests that this node has sent for missing updates. */
  pulls: number;
  /** Requests that this node has sent for a full state, which is a copy of all records of a peer. */
  states: number;
  /** Invalid messages received. */
  nonsense: number;
}
