/** Decides what happens to a request, in every protocol, kind of node and thread (ARCHITECTURE.md#the-serving-state). */
import type { ErrorCode } from '../errors.ts';
import { type ServingFacts, servingRules, servingState } from './serving-state.ts';

export type RequestKind =
  /** Reads or writes the cache, or administers the cluster. The work of a Redis command is admitted as this kind too. */
  | 'request'
  /** Changes the leader or the members. A cluster may need this to finish a handover. */
  | 'member-change'
  /** A Redis command that needs the data. */
  | 'command'
  /** `PING`, which clients and health checks use to test readiness. */
  | 'ping'
  /** `WATCH`, `EXEC`, or a message that goes through the leader. These need the cluster, but not this node's data. */
  | 'cluster-command'
  /** A message that bypasses the leader. */
  | 'direct-message'
  /** A question about the other nodes, such as `CLUSTER SLOTS`. */
  | 'topology'
  /** A new Redis connection. If it waits, its client queues commands instead of failing them. */
  | 'connection'
  /** A blocking command that is already waiting for a key. */
  | 'blocked';

/** The longest event for which the sender of a request can wait. */
export type Patience = 'none' | 'election' | 'failover';

export interface Rejection {
  /** The code of a `DcacheError` or, in upper case, of a Redis error. */
  readonly code: ErrorCode | 'LOADING' | 'CLUSTERDOWN';
  readonly message: string;
}

export type Admission = 'run' | 'wait' | Rejection;

/**
 * Returns whether a request runs, waits or is rejected. A request that runs may still have to wait for a leader (see
 * `RequestWait`).
 */
export function admission(facts: ServingFacts, kind: RequestKind, patience: Patience): Admission {
  switch (kind) {
    case 'request':
      return admitRequest(facts, patience);
    case 'member-change':
      return facts.phase === 'open' ? 'run' : admitRequest(facts, patience);
    case 'topology':
      return isDown(facts) ? isolated(facts.whyStuck?.()) : 'run';
    case 'connection':
      return facts.availability.kind === 'failing-over' && patience === 'failover' ? 'wait' : 'run';
    case 'blocked':
      return admitBlocked(facts);
    default:
      return admitCommand(facts, kind, patience);
  }
}

function admitRequest(facts: ServingFacts, patience: Patience): Admission {
  const { phase, availability } = facts;
  if (phase === 'closed') return { code: 'stopping', message: facts.closeReason! };
  // During a failover, a node that is merely not ready yet may be the leader, and must run the tasks of its followers.
  const mayBeStale = availability.kind === 'unavailable' || availability.lease === 'expired';
  // Without this wait, clients that do not retry would fail during each restart.
  if (facts.expectsToOpen && !mayBeStale && patience !== 'none') return 'wait';
  if (phase === 'starting') return { code: 'no-leader', message: 'this node is starting; try again in a moment' };
  if (availability.lease === 'confirming' && patience !== 'none') return 'wait';
  if (mayBeStale) return { code: 'not-ready', message: availability.reason! };
  if (availability.lease !== 'confirming') return 'run';
  const message = 'this node is checking whether another cluster has taken over; try again in a moment';
  return { code: 'not-ready', message };
}

/** Redis commands wait or fail before they start, so that a pipeline stays in order. */
function admitCommand(facts: ServingFacts, kind: RequestKind, patience: Patience): Admission {
  const { kind: availability, reason } = facts.availability;
  if (availability === 'electing' && patience !== 'none') return 'wait';
  if (availability === 'failing-over' && patience === 'failover') return 'wait';
  if ((kind === 'command' || kind === 'ping') && facts.isLoading()) {
    const cause = facts.whyNoLeader?.() ?? 'the node has not joined its cluster yet, or is waiting for a leader';
    return { code: 'LOADING', message: `dcache is starting: ${cause}` };
  }
  if (reason !== undefined) return { code: kind === 'ping' ? 'CLUSTERDOWN' : 'not-ready', message: reason };
  if (kind === 'ping' && isDown(facts)) return isolated(facts.whyStuck?.());
  // Such a message would silently miss the subscribers on other nodes.
  return kind === 'direct-message' && isDown(facts) ? isolated() : 'run';
}

/**
 * An isolated node ends a blocked command, which would otherwise wait in silence. An embedded node's application has no
 * other node, so its commands stay through a transient outage.
 */
function admitBlocked(facts: ServingFacts): Admission {
  const { availability } = facts;
  if (!servingRules[servingState(facts)].endsSubscriptions) return 'wait';
  if (availability.kind === 'unavailable') return { code: 'LOADING', message: availability.reason };
  return facts.checkTransient?.() ? 'wait' : isolated();
}

const isDown = (facts: ServingFacts): boolean => servingRules[servingState(facts)].isDown;

function isolated(reason = 'it cannot reach a leader or its engine'): Rejection {
  return { code: 'CLUSTERDOWN', message: `this node cannot serve requests because ${reason}; connect to another node` };
}
