import type { ConfChangeSingle } from './conf-change.ts';
import { ConfChangeType } from './conf-change.ts';
import type { ConfState, NodeId } from './message.ts';

// Membership changes. (Thesis §4.1: single changes, §4.3: joint consensus)
//
// A configuration is a `ConfState` whose arrays are sorted. Invariants:
//   Unless the configuration is joint, votersOutgoing and learnersNext are empty and autoLeave is false.
//   No learner is in voters or votersOutgoing. A demoted outgoing voter is in learnersNext.

/** Thrown if a change is not valid for the current configuration. */
export class ConfChangeError extends Error {
  override readonly name = 'ConfChangeError';
}

/** A configuration without members. */
export const emptyConfiguration: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/**
 * A new configuration, and the members that the change removed (`left`). The replication progress of those members is
 * no longer valid, even if the same change added them again.
 */
export interface ChangedConfiguration {
  readonly configuration: ConfState;
  readonly left: ReadonlySet<NodeId>;
}

export function isJoint(configuration: ConfState): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Applies changes that add or remove at most one voter, so that old and new majorities overlap. (Thesis §4.1) */
export function applySimpleChange(from: ConfState, changes: readonly ConfChangeSingle[]): ChangedConfiguration {
  if (isJoint(from)) throw new ConfChangeError("can't apply simple config change in joint config");
  const draft = new Draft(from);
  draft.apply(changes);
  if (countDifference(from.voters, draft.voters) > 1)
    throw new ConfChangeError('more than one voter changed without entering joint config');
  return draft.finish(/* autoLeave */ false);
}

/**
 * Enters a joint configuration, which allows arbitrary changes. The current voters become the outgoing half. (Thesis
 * §4.3)
 */
export function enterJoint(
  from: ConfState,
  changes: readonly ConfChangeSingle[],
  autoLeave: boolean,
): ChangedConfiguration {
  if (isJoint(from)) throw new ConfChangeError('config is already joint');
  if (from.voters.length === 0) throw new ConfChangeError("can't make a zero-voter config joint");
  const draft = new Draft(from);
  for (const id of from.voters) draft.outgoing.add(id);
  draft.apply(changes);
  return draft.finish(autoLeave);
}

/** Keeps only the incoming half. The nodes in `learnersNext` become learners. */
export function leaveJoint(from: ConfState): ChangedConfiguration {
  if (!isJoint(from)) throw new ConfChangeError("can't leave a non-joint config");
  const draft = new Draft(from);
  for (const id of draft.learnersNext) draft.learners.add(id);
  draft.learnersNext.clear();
  draft.outgoing.clear();
  return draft.finish(/* autoLeave */ false);
}

/** Sorts and validates a configuration from a snapshot or from storage. */
export function restoreConfiguration(state: ConfState): ConfState {
  const sorted: ConfState = {
    voters: sortedIds(state.voters),
    learners: sortedIds(state.learners),
    votersOutgoing: sortedIds(state.votersOutgoing),
    learnersNext: sortedIds(state.learnersNext),
    autoLeave: state.autoLeave,
  };
  const voters = new Set([...sorted.voters, ...sorted.votersOutgoing]);
  for (const id of sorted.learners)
    if (voters.has(id)) throw new ConfChangeError(`${id} is both a voter and a learner`);
  for (const id of sorted.learnersNext)
    if (!sorted.votersOutgoing.includes(id) || sorted.voters.includes(id))
      throw new ConfChangeError(`${id} is in learnersNext but not in votersOutgoing`);
  if (sorted.autoLeave && !isJoint(sorted))
    throw new ConfChangeError('autoLeave is true, but the configuration is not joint');
  return sorted;
}

/** All members, sorted. */
export function membersOf(configuration: ConfState): readonly NodeId[] {
  return sortedIds(new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners]));
}

/** Whether the node is a voter in either half. */
export function isVoter(configuration: ConfState, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);
}

/** A mutable copy of a configuration, to which changes are applied. */
class Draft {
  readonly voters: Set<NodeId>;
  readonly outgoing: Set<NodeId>;
  readonly learners: Set<NodeId>;
  readonly learnersNext: Set<NodeId>;
  readonly left: Set<NodeId> = new Set();

  constructor(from: ConfState) {
    this.voters = new Set(from.voters);
    this.outgoing = new Set(from.votersOutgoing);
    this.learners = new Set(from.learners);
    this.learnersNext = new Set(from.learnersNext);
  }

  apply(changes: readonly ConfChangeSingle[]): void {
    for (const { type, nodeId } of changes) {
      if (nodeId === 0) continue;
      if (type === ConfChangeType.addNode) this.#makeVoter(nodeId);
      else if (type === ConfChangeType.addLearner) this.#makeLearner(nodeId);
      else if (type === ConfChangeType.removeNode) this.#remove(nodeId);
    }
    if (this.voters.size === 0) throw new ConfChangeError('removed all voters');
  }

  finish(autoLeave: boolean): ChangedConfiguration {
    const configuration: ConfState = {
      voters: sortedIds(this.voters),
      learners: sortedIds(this.learners),
      votersOutgoing: sortedIds(this.outgoing),
      learnersNext: sortedIds(this.learnersNext),
      autoLeave,
    };
    return { configuration, left: this.left };
  }

  #makeVoter(id: NodeId): void {
    this.learners.delete(id);
    this.learnersNext.delete(id);
    this.voters.add(id);
  }

  /** An outgoing voter keeps its vote until the joint configuration ends, so its demotion is deferred until then. */
  #makeLearner(id: NodeId): void {
    if (this.learners.has(id)) return;
    this.voters.delete(id);
    if (this.outgoing.has(id)) this.learnersNext.add(id);
    else this.learners.add(id);
  }

  #remove(id: NodeId): void {
    const wasMember = this.voters.has(id) || this.learners.has(id);
    this.voters.delete(id);
    this.learners.delete(id);
    this.learnersNext.delete(id);
    if (wasMember && !this.outgoing.has(id)) this.left.add(id);
  }
}

/** Counts the IDs that are in only one of the two collections. */
function countDifference(a: readonly NodeId[], b: ReadonlySet<NodeId>): number {
  const shared = a.filter((id) => b.has(id)).length;
  return a.length + b.size - 2 * shared;
}

function sortedIds(ids: Iterable<NodeId>): readonly NodeId[] {
  return [...new Set(ids)].sort((a, b) => a - b);
}
