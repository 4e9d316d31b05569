/** Decides whether a node can serve, and what that means for its clients (ARCHITECTURE.md#the-serving-state). */

/** Whether a node with a backup can serve current data. */
export type Availability =
  /** Commands are accepted. During an election, they are held before they start, because a leader is expected soon. */
  | { readonly kind: 'normal' | 'electing'; readonly reason?: undefined }
  /** Commands are rejected. During a failover, an embedded node first holds them for a while. */
  | { readonly kind: 'failing-over' | 'unavailable'; readonly reason: string };

export interface ServingFacts {
  readonly phase: 'starting' | 'open' | 'closed';
  readonly availability: Availability;
  /** Why the node cannot serve reads although the leader can, or undefined if it is not stuck. */
  readonly stuckReason: string | undefined;
  /** Whether the node knows a leader or, in engine mode, reaches its engine. */
  readonly hasLeader: boolean;
  /** Whether it has been without a leader for longer than an election takes. */
  readonly isLeaderOverdue: boolean;
}

export type ServingState = 'fenced' | 'stopped' | 'stuck' | 'cut-off' | 'starting' | 'electing' | 'serving';

export function servingState(facts: ServingFacts): ServingState {
  const { phase, hasLeader } = facts;
  // This comes first, because a standby keeps running after it has stopped accepting requests.
  if (facts.availability.reason !== undefined) return 'fenced';
  if (phase === 'closed') return 'stopped';
  if (facts.stuckReason !== undefined) return 'stuck';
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
