import { formatAddress } from '#base';
import type { Member } from '#serf';
import { announcementOf } from '../../cluster/gossip/announcement.ts';
import type { BackupContext } from '../backup-context.ts';
import { type Follower, type LeaderReport, unknownSuccessor } from '../lease/possible-successors.ts';
import { isExpectedToFailOver } from '../policy/failover-rule.ts';

interface Context {
  readonly replica: Pick<BackupContext['replica'], 'nameOf' | 'ensureLeaderConnected'> & {
    readonly log: Pick<BackupContext['replica']['log'], 'id' | 'leader' | 'status'>;
    readonly links: Pick<BackupContext['replica']['links'], 'ensureConnected'>;
  };
  readonly localNode: Pick<BackupContext['localNode'], 'membersOf'> & {
    readonly openLog: { readonly cluster: string | undefined };
    readonly serf: {
      members(): readonly Pick<Member, 'address' | 'port' | 'status' | 'tags'>[];
      localMember(): Pick<Member, 'tags'>;
    };
  };
}

/**
 * Describes the other members for the leader's `WriterLease`, including members that have left. Starts connecting to
 * any active follower that has no connection.
 */
export function checkFollowers({ replica, localNode }: Context): Follower[] {
  const { id: selfId, progress, confState } = replica.log.status();
  const membersById = new Map(localNode.serf.members().map((member) => [announcementOf(member).raftId, member]));
  const ownAnnouncement = announcementOf(localNode.serf.localMember());
  const ids = new Set([...progress.map(({ id }) => id), ...membersById.keys()]);
  return [...ids].flatMap((id): Follower[] => {
    if (id === undefined || id === selfId) return [];
    const member = membersById.get(id);
    const address = member && formatAddress(member.address, member.port);
    if (member?.status === 'left') return [{ id, address: undefined, isAccountedFor: true, mayFailOver: false }];
    const raftProgress = progress.find((follower) => follower.id === id);
    // Skip a node that appears only in gossip, and is not a Raft member.
    if (raftProgress === undefined) return [];
    // If gossip does not know the member, assume that it can take over the backup.
    const mayFailOver =
      !member || isExpectedToFailOver(announcementOf(member), ownAnnouncement, confState.voters.length);
    const name = replica.nameOf(id);
    // A member is accounted for while it is active in Raft and connected to this leader.
    const isAccountedFor = raftProgress.isActive && name !== undefined && replica.links.ensureConnected(id, name);
    return [{ id, address, isAccountedFor, mayFailOver }];
  });
}

/** Returns what gossip tells this follower about the leader's lease, or undefined if no leader is reachable. */
export function leaderReportOf({ replica, localNode }: Context): LeaderReport | undefined {
  const announcements = localNode.membersOf(localNode.openLog.cluster).map(announcementOf);
  const leader = announcements.find(({ raftId }) => raftId === replica.log.leader());
  if (!leader || !replica.ensureLeaderConnected()) return undefined;
  const { voters, learners } = replica.log.status().confState;
  const possibleSuccessors = new Set(
    announcements.filter((member) => isExpectedToFailOver(member, leader, voters.length)).map(({ raftId }) => raftId),
  );
  const hasExpired = leader.storeAccess === 'expired' || leader.storeAccess === 'confirming';
  // If the lease has expired although no member is reported missing, an unidentified node may have taken over.
  const missing = leader.missing ?? (hasExpired ? [unknownSuccessor] : []);
  return {
    missing: missing.filter((id) => id !== replica.log.id),
    alive: [...voters, ...learners].filter((id) => possibleSuccessors.has(id)),
  };
}
