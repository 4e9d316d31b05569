import type { DiskKind, Head, WriterHosts } from '#backup';
import { announcementOf } from '../../cluster/gossip/announcement.ts';
import type { LocalNode } from '../../cluster/local-node.ts';
import type { Replica } from '../../replica/replica.ts';

/** Ranks the kinds of storage, from least to most durable. */
const durability = { none: 0, directory: 1, volume: 2 } as const;

/**
 * Whether a backup record shows that instances can reach each other. Records from version 0.6.0 have no `hosts`, so
 * for them this is inferred from the number of addresses.
 */
export function hasNetwork({ hosts, addresses = [] }: Pick<Head, 'hosts' | 'addresses'>): boolean {
  return hosts?.hasNetwork ?? addresses.length > 1;
}

/**
 * Describes the cluster's network and disks for its backup records. It also compares this node with the hosts in
 * another cluster's record, to decide whether it may replace that cluster.
 */
export class HostFacts {
  /** Whether this process has joined another instance or been joined from another host. Preserved across failovers. */
  isNetworkProven: boolean;
  readonly #replica: Pick<Replica, 'status'>;
  readonly #localNode: LocalNode;

  constructor(replica: Pick<Replica, 'status'>, localNode: LocalNode, isNetworkProven: boolean) {
    this.#replica = replica;
    this.#localNode = localNode;
    this.isNetworkProven = isNetworkProven;
  }

  /**
   * Sets `isNetworkProven` if a Raft member is on another host. Gossip alone is not proof, because the
   * replication port may be blocked.
   */
  checkNetwork(): void {
    const { serf } = this.#localNode;
    const { voters = [], learners = [] } = this.#replica.status()?.confState ?? {};
    for (const member of serf.members()) {
      const id = announcementOf(member).raftId ?? 0;
      // Require a different address, because a process in the same container can join even without a network.
      if (voters.includes(id) || learners.includes(id))
        this.isNetworkProven ||= member.address !== serf.localMember().address;
    }
  }

  /** Updates `isNetworkProven`, and describes the cluster's hosts for the next record. */
  describe(): WriterHosts {
    this.checkNetwork();
    const { serf, discovery, diskKind, openLog } = this.#localNode;
    const { voters = [], learners = [] } = this.#replica.status()?.confState ?? {};
    const disks: Record<string, DiskKind> = diskKind ? { [openLog.raftId]: diskKind } : {};
    for (const { raftId, disk } of serf.members().map(announcementOf))
      if (raftId && disk && voters.includes(raftId)) disks[raftId] = disk;
    const hasOthers = voters.length + learners.length > 1;
    const otherAddresses = discovery?.otherAddresses ?? [];
    return {
      hasNetwork: discovery !== undefined && (this.isNetworkProven || hasOthers),
      disks,
      ...(otherAddresses.length > 0 && { otherAddresses }),
    };
  }

  /**
   * Whether a missing voter of the record's cluster has more durable storage than this node. If so, this node is
   * probably a one-off command and cannot replace that voter. Running voters are ignored, because they upload their own
   * writes. Returns false if the writer has released the backup.
   */
  lacksVolumeOf({ cluster, hosts, isReleased }: Head): boolean {
    const ownDurability = durability[this.#localNode.diskKind ?? 'none'];
    const isRunning = (id: string): boolean =>
      this.#localNode.membersOf(cluster).some((member) => announcementOf(member).raftId === Number(id));
    return (
      !isReleased &&
      Object.entries(hosts?.disks ?? {}).some(([id, kind]) => durability[kind] > ownDurability && !isRunning(id))
    );
  }

  /**
   * Whether the record shows that a voter with a disk has continued without this node's disk. That voter may have
   * acknowledged writes that neither the backup nor this node has. `hasOldData` is true if this process has started
   * with the data of an earlier process, and has not served clients yet.
   */
  isOutdatedBy({ cluster, term, hosts, isReleased }: Head, hasOldData: boolean): boolean {
    const { diskKind, openLog } = this.#localNode;
    const voterIds = Object.keys(hosts?.disks ?? {}).map(Number);
    if (isReleased || !diskKind || voterIds.every((id) => id === openLog.raftId)) return false;
    if (hasOldData && (cluster !== openLog.cluster || !voterIds.includes(openLog.raftId))) return true;
    // The record by which one of two voters continues alone still lists both, but it has a new term.
    const lastTerm = this.#replica.status()?.lastTerm ?? 0;
    return cluster === openLog.cluster && lastTerm > 0 && term > lastTerm;
  }
}
