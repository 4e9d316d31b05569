import type { NodeId } from '@dcache/raft';
import type { GossipMember } from 'dcache/simulation';
import type { Scheduler } from '../scheduler.js';
import { addressOf, clusterId, voterLimit, zoneOf } from './cache-node.js';
import type { Member } from './member.js';

type Peer = Pick<Member, 'id' | 'name' | 'hasLeft' | 'isUp' | 'downSinceMs'>;

/** How long gossip needs to detect a failed node. */
const detectionMs = 1_500;

const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 };

/**
 * Simulates gossip for the membership loop of each node. It reports stopped nodes as failed after some time. Sometimes
 * it also reports a running node as failed, or a node of another cluster.
 */
export class Gossip {
  readonly #scheduler: Scheduler;
  readonly #members: ReadonlyMap<NodeId, Peer>;
  /** For each node, the time until which gossip wrongly reports it as failed. */
  readonly #slandered = new Map<NodeId, number>();
  /** The time until which a node of another cluster is in the pool. */
  #strangerUntilMs = 0;

  constructor(scheduler: Scheduler, members: ReadonlyMap<NodeId, Peer>) {
    this.#scheduler = scheduler;
    this.#members = members;
  }

  /** Wrongly reports a running node as failed. */
  slander(id: NodeId, durationMs: number): void {
    this.#slandered.set(id, this.#scheduler.nowMs + durationMs);
  }

  /** Adds a node of another cluster to the pool. */
  admitStranger(durationMs: number): void {
    this.#strangerUntilMs = this.#scheduler.nowMs + durationMs;
  }

  heal(): void {
    this.#slandered.clear();
    this.#strangerUntilMs = 0;
  }

  members(): readonly GossipMember[] {
    // Gossip knows the last node of each name.
    const named = new Map([...this.#members.values()].map((member) => [member.name, member]));
    const all = [...named.values()].map((member) => describe(member, this.#statusOf(member), clusterId));
    if (this.#scheduler.nowMs < this.#strangerUntilMs) all.push(describe(stranger, 'alive', 'another'));
    return all;
  }

  #statusOf({ id, hasLeft, isUp, downSinceMs }: Peer): GossipMember['status'] {
    const { nowMs } = this.#scheduler;
    if (hasLeft) return 'left';
    if (nowMs < (this.#slandered.get(id) ?? 0)) return 'failed';
    return isUp || nowMs - downSinceMs < detectionMs ? 'alive' : 'failed';
  }
}

/** No node of this cluster has this id. */
const stranger = { id: 1_000, name: 'stranger' };

function describe(
  { id, name }: Pick<Member, 'id' | 'name'>,
  status: GossipMember['status'],
  cluster: string,
): GossipMember {
  const tags = new Map([
    ['raft_id', String(id)],
    ['cluster', cluster],
    ['rpc_addr', addressOf(id)],
    ['voters', String(voterLimit)],
    ['zone', zoneOf(id)],
  ]);
  return { name, address: '10.0.0.1', port: 7946, tags, status, ...versions };
}
