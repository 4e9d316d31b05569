import { assert } from '@dcache/base';

/*
 * The states of a node with a backup, and their transitions. docs/design/failover.md has the diagram.
 *
 * No transition leaves `retired`: the server replaces such a node by an empty one. So a Raft log and a state machine
 * belong to one cluster for their whole life.
 */
export type FailoverState =
  /** Has not read the backup yet, so it must not choose a cluster. */
  | { readonly name: 'reading' }
  /** Opens its own log, joins a cluster or takes part in the bootstrap vote. Raft is not running yet. */
  | { readonly name: 'starting' }
  /** Is empty, and watches the writer in order to join or replace it. */
  | { readonly name: 'standby'; readonly verdict: Verdict | undefined }
  /** Restores the backup and becomes its writer. Without a verdict, it asks whoever writes for a handover. */
  | { readonly name: 'claiming'; readonly verdict: Verdict | undefined }
  /** Raft is running. `leaderlessSinceMs` is undefined while a leader is known. */
  | { readonly name: 'member'; readonly leaderlessSinceMs: number | undefined }
  /** A standby that still has the data of its old cluster. `isSaved` resolves when Raft has stopped. */
  | { readonly name: 'retired'; readonly cause: RetirementCause; readonly isSaved: Promise<boolean> };

/** Why a standby may claim the backup. It lapses when the backup no longer matches it. */
export type Verdict =
  /** No cluster is writing after the record with this hash. Undefined means that the backup is empty. */
  | { readonly kind: 'vacant'; readonly after: string | undefined }
  /** This cluster writes, and cannot be joined. */
  | { readonly kind: 'unreachable'; readonly writer: string };

export type RetirementCause =
  /** Another writer has taken the backup from this serving cluster. */
  | 'replaced'
  /** Another node has failed over while this one had no leader. */
  | 'overtaken'
  /** This node has failed over, so the tail of its log may be missing from the backup. */
  | 'failed-over'
  /** No leader has admitted this new process. */
  | 'unreachable';

/** What a node passes on to the empty node that replaces it in its process. */
export interface Restart {
  readonly state: Extract<FailoverState, { name: 'reading' | 'standby' }>;
  /** Whether the backup has all that the old node had. */
  readonly isSaved: boolean;
  /** Whether the process has not served yet. Only such a process may request a handover. */
  readonly isNewProcess: boolean;
  /** As in `HostFacts`. */
  readonly isNetworkProven: boolean;
}

/** With discovery, an empty node begins as a standby. */
export function finishReading(state: FailoverState, usesDiscovery: boolean): FailoverState {
  expectState(state, 'reading', 'standby');
  if (state.name === 'standby') return state;
  return usesDiscovery ? { name: 'standby', verdict: undefined } : { name: 'starting' };
}

export function joinWriter(state: FailoverState): FailoverState {
  expectState(state, 'standby');
  return { name: 'starting' };
}

export function beginClaim(state: FailoverState, verdict: Verdict | undefined): FailoverState {
  // A standby needs a verdict. If it requested a handover unconditionally, it would alternate with its successor
  // forever.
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
