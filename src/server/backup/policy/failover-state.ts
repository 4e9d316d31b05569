import { assert } from '#base';

/*
 * The failover states of a node and their transitions. See docs/design/failover.md for the diagram. The writer is the
 * cluster that currently owns the backup.
 *
 * `retired` is final: the server replaces a retired node with an empty one. A Raft log and a state machine therefore
 * belong to a single cluster for their entire lifetime.
 */
export type FailoverState =
  /** The node has not read the backup yet, so it must not choose a cluster. */
  | { readonly name: 'reading' }
  /** The node is opening its log, joining a cluster or voting on a bootstrap. Raft is not running yet. */
  | { readonly name: 'starting' }
  /** The node has no data, and is monitoring the writer in order to join or replace it. */
  | { readonly name: 'standby'; readonly verdict: Verdict | undefined }
  /** The node is restoring the backup to become its writer. If it has no verdict, it requests a handover first. */
  | { readonly name: 'claiming'; readonly verdict: Verdict | undefined }
  /** Raft is running. `leaderlessSinceMs` is undefined while a leader is known. */
  | { readonly name: 'member'; readonly leaderlessSinceMs: number | undefined }
  /**
   * A standby that still has the data of its old cluster. Once Raft has stopped, `isSaved` resolves to whether the
   * backup contains all of this node's writes.
   */
  | { readonly name: 'retired'; readonly cause: RetirementCause; readonly isSaved: Promise<boolean> };

/** A standby's justification for claiming the backup. It becomes invalid once the backup no longer matches it. */
export type Verdict =
  /** The writer stopped after the record whose hash is `after`. `after` is undefined if the backup is empty. */
  | { readonly kind: 'vacant'; readonly after: string | undefined }
  /** The cluster `writer` is still running, but this node cannot join it. */
  | { readonly kind: 'unreachable'; readonly writer: string };

export type RetirementCause =
  /** Another cluster took over the backup while this cluster was serving clients. */
  | 'replaced'
  /** Another node failed over while this node had no leader. */
  | 'overtaken'
  /** This node has failed over, so the tail of its log may be missing from the backup. */
  | 'failed-over'
  /** No leader has admitted this new process. */
  | 'unreachable';

/** What a node passes on to the empty node that replaces it in its process. */
export interface Restart {
  readonly state: Extract<FailoverState, { name: 'reading' | 'standby' }>;
  /** Whether the backup contains all of the old node's writes. */
  readonly isSaved: boolean;
  /** Whether the process has yet to serve any clients. Only such a process may request a handover. */
  readonly isNewProcess: boolean;
  /** Whether the process has started with the data of an earlier process. */
  readonly hasStartedWithData: boolean;
  /** Whether instances are known to be able to reach each other. See `HostFacts`. */
  readonly isNetworkProven: boolean;
}

/** Returns the state after the first read of the backup. An empty node that uses discovery starts as a standby. */
export function finishReading(state: FailoverState, startsAsStandby: boolean): FailoverState {
  expectState(state, 'reading', 'standby');
  if (state.name === 'standby') return state;
  return startsAsStandby ? { name: 'standby', verdict: undefined } : { name: 'starting' };
}

export function joinWriter(state: FailoverState): FailoverState {
  expectState(state, 'standby');
  return { name: 'starting' };
}

/** Starts claiming the backup. A standby must pass its verdict, and a starting node must pass undefined. */
export function beginClaim(state: FailoverState, verdict: Verdict | undefined): FailoverState {
  // If a standby could request a handover without a verdict, it and its successor would keep taking the backup from
  // each other.
  expectState(state, verdict ? 'standby' : 'starting');
  return { name: 'claiming', verdict };
}

export function becomeMember(state: FailoverState): FailoverState {
  expectState(state, 'starting', 'claiming');
  return { name: 'member', leaderlessSinceMs: undefined };
}

export function changeLeader(state: FailoverState, hasLeader: boolean, nowMs: number): FailoverState {
  expectState(state, 'member');
  return { name: 'member', leaderlessSinceMs: hasLeader ? undefined : (state.leaderlessSinceMs ?? nowMs) };
}

export function retire(state: FailoverState, cause: RetirementCause, isSaved: Promise<boolean>): FailoverState {
  expectState(state, 'member');
  return { name: 'retired', cause, isSaved };
}

export function isStandby({ name }: FailoverState): boolean {
  return name === 'standby' || name === 'retired';
}

export function isMemberWithLeader(state: FailoverState): boolean {
  return state.name === 'member' && state.leaderlessSinceMs === undefined;
}

/** Whether the node has failed over, so that the end of its log may be missing from the backup. */
export function hasUnsavedTail(state: FailoverState): boolean {
  return state.name === 'retired' && state.cause === 'failed-over';
}

export function expectState<Name extends FailoverState['name']>(
  state: FailoverState,
  ...names: Name[]
): asserts state is Extract<FailoverState, { name: Name }> {
  const isExpected = names.some((name) => name === state.name);
  assert(isExpected, `the failover state is ${state.name}, not ${names.join(' or ')}`);
}
