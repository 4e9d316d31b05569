/** Decides whether a node can serve, and what that means for its clients (ARCHITECTURE.md#the-serving-state). */

/** Whether a node with a backup can serve current data. */
export type Availability = {
  /** Set while the backup's writer lease is being renewed, or is the reason why the node cannot serve. */
  readonly lease?: 'confirming' | 'expired' | undefined;
} & (
  | /** Commands are accepted. During an election, they wait before they start, because a leader is expected soon. */
  { readonly kind: 'normal' | 'electing'; readonly reason?: undefined }
  /** Commands are rejected. During a failover, those of an embedded node first wait for a while. */
  | { readonly kind: 'failing-over' | 'unavailable'; readonly reason: string }
);

/** The facts that a node reports when it is asked. */
export interface ServingSources {
  /** Whether the node has finished its start, and has the cluster's data. */
  readonly isCaughtUp: () => boolean;
  /** Whether the node knows a leader or, in engine mode, reaches its engine. */
  readonly hasLeader: () => boolean;
  /** Why there is no leader. Undefined during an ordinary election. */
  readonly whyNoLeader?: () => string | undefined;
  /** Why the node cannot serve reads although the leader can, or undefined if it is not stuck. */
  readonly whyStuck?: () => string | undefined;
  /**
   * Whether other nodes can probably serve. Called at each tick in which this node cannot, with their number. `retract`
   * withdraws the result before the next tick.
   */
  readonly pollLocalOutage?: (ticks: number, retract: () => void) => boolean;
  /** Defined for an embedded node, whose application has no other node. Whether it is in an outage that will pass. */
  readonly checkTransient?: (() => boolean) | undefined;
}

/** Only the `ServingMonitor` changes these facts, and only this directory can read them. */
export interface ServingFacts extends ServingSources {
  phase: 'starting' | 'open' | 'closed';
  /** Whether the node has opened its ports so recently that requests should wait for the rest of its start. */
  expectsToOpen: boolean;
  closeReason: string | undefined;
  availability: Availability;
  /** Whether the node has been without a leader for longer than an election takes. */
  isLeaderOverdue: boolean;
  /** Whether the node has never been ready. */
  readonly isLoading: () => boolean;
}

export type ServingState = 'fenced' | 'stopped' | 'stuck' | 'cut-off' | 'starting' | 'electing' | 'serving';

export function servingState(facts: ServingFacts): ServingState {
  const { phase } = facts;
  // This comes first, because a standby keeps running after it has stopped accepting requests.
  if (facts.availability.reason !== undefined) return 'fenced';
  if (phase === 'closed') return 'stopped';
  if (facts.whyStuck?.() !== undefined) return 'stuck';
  const hasLeader = facts.hasLeader();
  if (!hasLeader && facts.isLeaderOverdue) return 'cut-off';
  if (phase === 'starting') return 'starting';
  return hasLeader ? 'serving' : 'electing';
}

/** What a state does to clients. */
export interface ServingRules {
  /** Whether the node tells clients to use another node: `PING` fails, and Sentinel and Cluster name no master. */
  readonly isDown: boolean;
  /** Whether watches end, and clients that cache values are told that they may have missed changes. */
  readonly endsWatches: boolean;
  /** Whether Redis subscribers and blocked clients are disconnected. */
  readonly endsSubscriptions: boolean;
}

export const servingRules: Readonly<Record<ServingState, ServingRules>> = {
  fenced: { isDown: true, endsWatches: true, endsSubscriptions: true },
  // The shutdown itself disconnects Redis clients, or hands them to the node's replacement.
  stopped: { isDown: true, endsWatches: true, endsSubscriptions: false },
  // The leader still serves the subscribers and blocked clients of a stuck node.
  stuck: { isDown: true, endsWatches: true, endsSubscriptions: false },
  'cut-off': { isDown: true, endsWatches: true, endsSubscriptions: true },
  starting: { isDown: false, endsWatches: false, endsSubscriptions: false },
  electing: { isDown: false, endsWatches: false, endsSubscriptions: false },
  serving: { isDown: false, endsWatches: false, endsSubscriptions: false },
};
