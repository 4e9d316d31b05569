import type { Clock } from '@dcache/base';
import { announcementOf, type PoolMember } from './announcement.js';

/** How long gossip may take to report a crash after the node's connection has closed, in milliseconds. */
const detectionMs = 30_000;

export interface GossipNode {
  readonly name: string;
  readonly status: string;
  readonly raftId: number;
  readonly lostNodes?: readonly string[] | undefined;
}

/**
 * Returns the nodes of a cluster, in any status. A node that has announced its shutdown is reported as `left`. Unlike
 * `Membership.observeGossip`, this starts no removal timeout.
 */
export function nodesOf(cluster: string | undefined, pool: readonly PoolMember[]): GossipNode[] {
  return pool.flatMap((member) => {
    const {
      raftId,
      lostNodes,
      isTerminating,
      declinesVote,
      usesDiscovery,
      cluster: memberCluster = '',
    } = announcementOf(member);
    // On SIGTERM, version 0.9.0 announces only `declinesVote`. A node that uses discovery declines its vote for no
    // other reason.
    const status = isTerminating || (declinesVote && usesDiscovery) ? 'left' : member.status;
    return raftId && memberCluster === cluster ? { name: member.name, status, raftId, lostNodes } : [];
  });
}

export interface LostNodesOptions {
  /** The nodes of this cluster in gossip. */
  readonly gossip: () => readonly GossipNode[];
  /** The names of the members in the Raft configuration. */
  readonly members: () => readonly string[];
  readonly isVoter: () => boolean;
  /** Tells the other nodes which nodes are lost. */
  readonly announce: (names: readonly string[] | undefined) => void;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * Tracks nodes that have died and been removed from the cluster without a replacement.
 *
 * Gossip lists a failed node until it returns under the same name, is declared to have left, or is forgotten after a
 * day. A node that left or announced its shutdown never counts as lost. This class also recognizes replacements with
 * new names: each new member offsets one node that died before it joined.
 *
 * Gossip does not tell a node about failures before its start, so the voters announce them. They announce only what
 * they observed themselves, because a relayed name could circulate forever.
 */
export class LostNodes {
  readonly #options: LostNodesOptions;
  /** The names of the current members, and of former members that gossip still lists. */
  #knownNames = new Set<string>();
  /** The Raft IDs of dead nodes that have a replacement. */
  readonly #replacedIds = new Set<number>();
  /** When the connection to a node ended, by Raft ID. A replacement can join before gossip has noticed the crash. */
  readonly #disconnectedAtMs = new Map<number, number>();

  constructor(options: LostNodesOptions) {
    this.#options = options;
  }

  /** The names of the lost nodes. */
  list(): string[] {
    const gossip = this.#options.gossip();
    const knownNames = new Set([...gossip.map(({ name }) => name), ...this.#options.members()]);
    const announcedNames = gossip.flatMap(({ status, lostNodes = [] }) => (status === 'alive' ? lostNodes : []));
    return [...this.#locallyObserved(), ...new Set(announcedNames.filter((name) => !knownNames.has(name)))];
  }

  /** Publishes the lost nodes that this node has observed. Call this after each gossip event. */
  announce(): void {
    // In a large cluster, a tag from every node would flood gossip.
    const names = this.#options.isVoter() ? this.#locallyObserved() : [];
    this.#options.announce(names.length > 0 ? names : undefined);
  }

  /** Returns the names of the lost nodes that this node itself saw fail. */
  #locallyObserved(): string[] {
    const members = this.#options.members();
    if (members.length === 0) return [];
    const isLost = ({ name, raftId, status }: GossipNode): boolean =>
      status === 'failed' && !members.includes(name) && !this.#replacedIds.has(raftId);
    return this.#options
      .gossip()
      .filter(isLost)
      .map(({ name }) => name);
  }

  onConnect(id: number): void {
    this.#disconnectedAtMs.delete(id);
    this.#replacedIds.delete(id);
  }

  onDisconnect(id: number): void {
    if (this.#disconnectedAtMs.has(id)) return;
    this.#disconnectedAtMs.set(id, this.#options.clock.monotonicMs());
    // A node that has started from a snapshot has seen no membership change yet.
    if (this.#knownNames.size === 0) this.#knownNames = new Set(this.#options.members());
  }

  /** Matches new members with the dead nodes that they replace. Call this after each applied membership change. */
  onMembersChange(): void {
    const gossip = this.#options.gossip();
    const members = this.#options.members();
    const nowMs = this.#options.clock.monotonicMs();
    const gossipIds = new Set(gossip.map(({ raftId }) => raftId));
    // Forget the nodes that gossip has forgotten.
    for (const table of [this.#replacedIds, this.#disconnectedAtMs])
      for (const id of table.keys()) if (!gossipIds.has(id)) table.delete(id);
    const mayHaveCrashed = ({ raftId, name, status }: GossipNode): boolean =>
      status === 'alive' &&
      this.#knownNames.has(name) &&
      nowMs - (this.#disconnectedAtMs.get(raftId) ?? Number.NEGATIVE_INFINITY) < detectionMs;
    const deadNodes = [...gossip.filter(({ status }) => status === 'failed'), ...gossip.filter(mayHaveCrashed)];
    // On the first call, there are no earlier members to compare with, so no member counts as new.
    const newcomers = this.#knownNames.size === 0 ? [] : members.filter((name) => !this.#knownNames.has(name));
    const unreplacedNodes = deadNodes.filter(({ raftId }) => !this.#replacedIds.has(raftId));
    for (const { raftId } of unreplacedNodes.slice(0, newcomers.length)) this.#replacedIds.add(raftId);
    const earlierNames = gossip.map(({ name }) => name).filter((name) => this.#knownNames.has(name));
    this.#knownNames = new Set([...earlierNames, ...members]);
    this.announce();
  }
}
