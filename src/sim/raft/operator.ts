import { ConfChangeType, type ConfChangeV2, type ConfState, type NodeId, type Status, Transition } from '#raft';
import type { Cluster } from './cluster.ts';
import type { SimNode } from './node.ts';

const intervalMs = 120;
/** A learner that is at most this far behind the leader's commit index has caught up. */
const caughtUp = 10;
/**
 * How long a removed node continues to run. It does not know of its removal, and must not disrupt the others. (Pitfall
 * 14)
 */
const minAfterlifeMs = 100;
const maxAfterlifeMs = 1_000;

/**
 * Keeps the cluster at its size, like an administrator: adds a node as a learner, promotes it when it has caught up,
 * removes dead ones, and sometimes replaces a healthy one. Uses single changes or joint configurations. It asks the
 * current leader, and checks again later, because a change can be lost.
 */
export class Operator {
  readonly #cluster: Cluster;
  readonly #size: number;
  /** Nodes that will never return. */
  readonly #dead = new Set<NodeId>();
  readonly #retiring = new Set<NodeId>();
  /** Whether it also replaces healthy nodes. */
  isRestless = false;
  changes = 0;

  constructor(cluster: Cluster, size: number) {
    this.#cluster = cluster;
    this.#size = size;
  }

  start(): void {
    const { scheduler } = this.#cluster;
    scheduler.after(scheduler.between(intervalMs / 2, intervalMs), () => {
      this.#work();
      this.start();
    });
  }

  /** Called when a node without a disk has ended. Its id is never used again. */
  markDead(id: NodeId): void {
    this.#dead.add(id);
  }

  /**
   * Whether all members are running voters that agree on the members, and no log contains a further change. Only then
   * may a node without a disk end. Otherwise, a majority could be lost after a pending removal.
   */
  isWhole(): boolean {
    const found = this.#cluster.leader();
    if (found === undefined || this.#dead.size > 0) return false;
    const { confState } = found.status;
    if (!isSettled(confState, this.#size)) return false;
    return confState.voters.every((id) => {
      const node = this.#cluster.nodes.get(id);
      return (
        node?.isUp === true && sameMembers(node.confState, confState) && !node.mayHoldChangeAfter(node.machine.applied)
      );
    });
  }

  /** Whether the configuration has the desired size and all its members are running. */
  isDone(): boolean {
    const found = this.#cluster.leader();
    if (found === undefined) return false;
    const { confState } = found.status;
    return isSettled(confState, this.#size) && !confState.voters.some((id) => this.#dead.has(id));
  }

  #work(): void {
    const found = this.#cluster.leader();
    if (found === undefined) return;
    const { node, status } = found;
    this.#retire();
    const change = this.#next(status);
    if (change === undefined) return;
    const { changes, transition } = change;
    const text = changes.map(({ type, nodeId }) => `${typeNames[type]} ${nodeId}`).join(', ');
    const result = node.proposeChange({ changes, transition });
    this.#cluster.note(`change [${text}] transition=${transition} by ${node.id}: ${JSON.stringify(result)}`);
    if (result?.status === 'appended' && result.refusal === undefined) this.changes++;
  }

  /** Ends the processes of removed members after some time. */
  #retire(): void {
    const { scheduler, nodes } = this.#cluster;
    for (const id of this.#dead) {
      if (!this.#isForgotten(id)) continue;
      this.#dead.delete(id);
      this.#cluster.destroy(id);
    }
    for (const [id, node] of nodes) {
      if (this.#dead.has(id) || this.#retiring.has(id) || this.#isJoining(node) || !this.#isForgotten(id)) continue;
      this.#retiring.add(id);
      scheduler.after(scheduler.between(minAfterlifeMs, maxAfterlifeMs), () => {
        this.#retiring.delete(id);
        if (this.#isForgotten(id)) this.#cluster.destroy(id);
      });
    }
  }

  /**
   * Whether the most advanced node does not list it as a member, and no log contains a later change. The view of a
   * leader may be outdated.
   */
  #isForgotten(id: NodeId): boolean {
    const nodes = [...this.#cluster.nodes.values()];
    const newest = nodes.reduce((best, node) => (node.machine.applied > best.machine.applied ? node : best));
    const { applied } = newest.machine;
    return !isMember(newest.confState, id) && !nodes.some((node) => node.mayHoldChangeAfter(applied));
  }

  /** Whether it has started recently and is in no configuration that it knows. */
  #isJoining(node: SimNode): boolean {
    return this.#joining === node.id;
  }

  #joining: NodeId | undefined;

  #next(status: Status): Required<Pick<ConfChangeV2, 'changes' | 'transition'>> | undefined {
    const { scheduler, nodes } = this.#cluster;
    const { confState, peers, commit } = status;
    const { voters, learners, votersOutgoing } = confState;
    const one = (type: ConfChangeType, nodeId: NodeId): Required<Pick<ConfChangeV2, 'changes' | 'transition'>> => ({
      changes: [{ type, nodeId }],
      transition: scheduler.chance(0.2) ? Transition.jointImplicit : Transition.auto,
    });
    if (votersOutgoing.length > 0)
      return confState.autoLeave ? undefined : { changes: [], transition: Transition.auto };
    if (this.#joining !== undefined && isMember(confState, this.#joining)) this.#joining = undefined;
    const gone = [...this.#dead].find((id) => isMember(confState, id));
    const ready = peers.find(
      ({ id, matchIndex }) => learners.includes(id) && matchIndex > 0 && matchIndex + caughtUp >= commit,
    );
    if (gone !== undefined && ready !== undefined && scheduler.chance(0.5)) {
      const changes = [
        { type: ConfChangeType.addNode, nodeId: ready.id },
        { type: ConfChangeType.removeNode, nodeId: gone },
      ];
      return { changes, transition: scheduler.chance(0.5) ? Transition.jointExplicit : Transition.auto };
    }
    if (gone !== undefined && voters.length > 2 && scheduler.chance(0.5)) return one(ConfChangeType.removeNode, gone);
    if (ready !== undefined) return one(ConfChangeType.addNode, ready.id);
    if (learners.length > 0) return undefined;
    const living = voters.filter((id) => !this.#dead.has(id)).length;
    if (living < this.#size) {
      const id = this.#joining ?? this.#cluster.addNode().id;
      this.#joining = id;
      return one(ConfChangeType.addLearner, id);
    }
    if (gone !== undefined) return one(ConfChangeType.removeNode, gone);
    if (voters.length > this.#size || (this.isRestless && voters.length > 2 && scheduler.chance(0.15))) {
      const id = scheduler.pick(voters);
      const isDemoted = scheduler.chance(0.3) && nodes.get(id)?.isUp === true;
      return one(isDemoted ? ConfChangeType.addLearner : ConfChangeType.removeNode, id);
    }
    return undefined;
  }
}

const typeNames: readonly string[] = Object.entries(ConfChangeType)
  .sort((a, b) => a[1] - b[1])
  .map(([name]) => name);

function isMember({ voters, learners, votersOutgoing, learnersNext }: ConfState, id: NodeId): boolean {
  return [voters, learners, votersOutgoing, learnersNext].some((ids) => ids.includes(id));
}

function isSettled({ voters, learners, votersOutgoing }: ConfState, size: number): boolean {
  return voters.length === size && learners.length === 0 && votersOutgoing.length === 0;
}

function sameMembers(a: ConfState, b: ConfState): boolean {
  return a.voters.join() === b.voters.join() && a.votersOutgoing.length === b.votersOutgoing.length;
}
