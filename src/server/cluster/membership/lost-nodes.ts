import type { Clock } from '#base';
import { announcementOf, type PoolMember } from '../gossip/announcement.ts';
import type { DownList, DownNode } from './down-list.ts';

/** How long gossip may take to report a crash after the node's connection has closed, in milliseconds. */
const detectionMs = 30_000;
/** How long a cluster whose size varies reports a lost node, in milliseconds. */
export const elasticReportMs = 3_600_000;

export interface GossipNode {
  readonly name: string;
  readonly status: string;
  readonly raftId: number;
}

/**
 * Returns the nodes of a cluster, in any status. A node that has announced its shutdown is reported as `left`. Unlike
 * `Membership.observeGossip`, this starts no removal timeout.
 */
export function nodesOf(cluster: string | undefined, pool: readonly PoolMember[]): GossipNode[] {
  return pool.flatMap((member) => {
    const { raftId, isTerminating, cluster: memberCluster = '' } = announcementOf(member);
    const status = isTerminating ? 'left' : member.status;
    return raftId && memberCluster === cluster ? { name: member.name, status, raftId } : [];
  });
}

export interface LostNodesOptions {
  readonly down: DownList;
  /** The nodes of this cluster in gossip. */
  readonly gossip: () => readonly GossipNode[];
  /** The names of the members in the Raft configuration. */
  readonly members: () => readonly string[];
  /** Whether this node is the leader and has applied the entries of all earlier terms. */
  readonly isLeading: () => boolean;
  /** Whether the cluster may have shrunk on purpose, as it does when an autoscaler kills an instance. */
  readonly isElastic: () => boolean;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * Tracks nodes that have died and been removed from the cluster without a replacement
 * (docs/design/membership.md#lost-nodes).
 *
 * The leader puts a member on the `DownList` when it fails, and it counts as lost once it has been removed. It is taken
 * off the list when it returns, is declared to have left, or is replaced: each new member offsets one node that died
 * before it joined. A node that left or announced its shutdown never counts as lost.
 */
export class LostNodes {
  readonly down: DownList;
  readonly #options: LostNodesOptions;
  /** The members at the last membership change. */
  #members: readonly string[] = [];
  /** The names of the current members, and of former members that gossip still lists. */
  #knownNames = new Set<string>();
  /** Former members that gossip still reports as alive. A takeover can remove them before gossip notices the crash. */
  readonly #removedAlive = new Set<string>();
  /** When the connection to a node ended, by Raft ID. A replacement can join before gossip has noticed the crash. */
  readonly #disconnectedAtMs = new Map<number, number>();
  /** When this node first saw each lost node as lost. */
  #lostAtMs = new Map<string, number>();

  constructor(options: LostNodesOptions) {
    this.#options = options;
    this.down = options.down;
  }

  /** The names of the lost nodes. */
  list(): string[] {
    const { nodes } = this.down.record;
    if (nodes.length === 0) return [];
    const members = this.#options.members();
    const statuses = statusesOf(this.#options.gossip());
    const isMissing = (name: string): boolean => !members.includes(name) && isDown(statuses.get(name));
    return nodes.filter(({ name, isReplaced }) => !isReplaced && isMissing(name)).map(({ name }) => name);
  }

  /** Stops reporting a node that an operator has removed. Call this on the leader. */
  forget(name: string): void {
    this.#markReplaced([name]);
    this.poll();
  }

  /** Updates the list. Call this periodically, and after each gossip event. */
  poll(): void {
    const members = this.#options.members();
    if (members.length === 0) return;
    const gossip = this.#options.gossip();
    const statuses = statusesOf(gossip);
    // A node that has started from a snapshot has seen no membership change yet.
    if (this.#members.length === 0) this.#rememberMembers(members, gossip);
    const failedAfterRemoval = [...this.#removedAlive].filter((name) => statuses.get(name) === 'failed');
    for (const name of this.#removedAlive)
      if (statuses.get(name) !== 'alive' || members.includes(name)) this.#removedAlive.delete(name);
    if (this.#options.isLeading()) {
      // A member that gossip has never seen exited before this node started.
      const failedMembers = members.filter((name) => (statuses.get(name) ?? 'failed') === 'failed');
      this.#add([...failedMembers, ...failedAfterRemoval]);
      this.#addLeaving(members.filter((name) => statuses.get(name) === 'left'));
      this.#prune(members, gossip);
    }
    this.down.retrySave();
    const lost = this.list();
    const nowMs = this.#options.clock.monotonicMs();
    this.#lostAtMs = new Map(lost.map((name) => [name, this.#lostAtMs.get(name) ?? nowMs]));
  }

  onConnect(id: number): void {
    this.#disconnectedAtMs.delete(id);
  }

  onDisconnect(id: number): void {
    if (!this.#disconnectedAtMs.has(id)) this.#disconnectedAtMs.set(id, this.#options.clock.monotonicMs());
  }

  /** Matches new members with the dead nodes that they replace. Call this after each applied membership change. */
  onMembersChange(): void {
    const gossip = this.#options.gossip();
    const members = this.#options.members();
    const statuses = statusesOf(gossip);
    const { nodes } = this.down.record;
    for (const name of this.#members)
      if (!members.includes(name) && statuses.get(name) === 'alive') this.#removedAlive.add(name);
    const isListed = (name: string): boolean => nodes.some((node) => node.name === name);
    // On the first call, there are no earlier members to compare with, so no member counts as new.
    if (this.#members.length > 0 && this.#options.isLeading()) {
      const newcomers = members.filter((name) => !this.#knownNames.has(name) && !isListed(name));
      const suspects = gossip.filter((node) => this.#mayHaveCrashed(node) && !isListed(node.name));
      const unreplaced = nodes.filter(({ name, isReplaced }) => !isReplaced && isDown(statuses.get(name)));
      const names = [...unreplaced, ...suspects].map(({ name }) => name);
      this.#markReplaced(names.slice(0, newcomers.length));
    }
    this.#rememberMembers(members, gossip);
    this.poll();
  }

  #rememberMembers(members: readonly string[], gossip: readonly GossipNode[]): void {
    const earlierNames = gossip.map(({ name }) => name).filter((name) => this.#knownNames.has(name));
    this.#knownNames = new Set([...earlierNames, ...members]);
    this.#members = members;
    for (const id of this.#disconnectedAtMs.keys())
      if (!gossip.some(({ raftId }) => raftId === id)) this.#disconnectedAtMs.delete(id);
  }

  /** Whether a node's connection has just closed, although gossip still reports it as alive. */
  #mayHaveCrashed({ raftId, name, status }: GossipNode): boolean {
    const disconnectedAtMs = this.#disconnectedAtMs.get(raftId) ?? Number.NEGATIVE_INFINITY;
    const isRecent = this.#options.clock.monotonicMs() - disconnectedAtMs < detectionMs;
    return status === 'alive' && isRecent && (this.#members.includes(name) || this.#removedAlive.has(name));
  }

  #add(names: readonly string[]): void {
    const { nodes } = this.down.record;
    const newNames = [...new Set(names)].filter((name) => !nodes.some((node) => node.name === name));
    this.down.set([...nodes, ...newNames.map((name) => ({ name, isReplaced: false }))]);
  }

  /**
   * Lists members that are shutting down as replaced, because a leader that starts after their exit would mistake them for
   * failed. They come first, so that a full list drops them instead of a lost node.
   */
  #addLeaving(names: readonly string[]): void {
    const others = this.down.record.nodes.filter(({ name }) => !names.includes(name));
    this.down.set([...names.map((name) => ({ name, isReplaced: true })), ...others]);
  }

  #markReplaced(names: readonly string[]): void {
    const others = this.down.record.nodes.filter(({ name }) => !names.includes(name));
    this.down.set([...others, ...names.map((name) => ({ name, isReplaced: true }))]);
  }

  /** Takes the nodes off the list that have returned, left or expired, and the replaced nodes that are gone. */
  #prune(members: readonly string[], gossip: readonly GossipNode[]): void {
    const { clock, isElastic } = this.#options;
    const nowMs = clock.monotonicMs();
    const stays = ({ name, isReplaced }: DownNode): boolean => {
      const node = gossip.find((candidate) => candidate.name === name);
      if (node?.status === 'left') return members.includes(name);
      if (node && this.#mayHaveCrashed(node)) return true;
      if (members.includes(name)) return isDown(node?.status);
      const hasExpired = isElastic() && nowMs - (this.#lostAtMs.get(name) ?? nowMs) >= elasticReportMs;
      return !isReplaced && !hasExpired;
    };
    this.down.set(this.down.record.nodes.filter(stays));
  }
}

function statusesOf(gossip: readonly GossipNode[]): Map<string, string> {
  return new Map(gossip.map(({ name, status }) => [name, status]));
}

/** Gossip does not list a node that failed before this node started, or more than a day ago. */
function isDown(status: string | undefined): boolean {
  return status === undefined || status === 'failed';
}
