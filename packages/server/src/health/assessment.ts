import { toleratedFailures, type VoterFacts } from './fault-tolerance.js';
import type { Assessment, BackupHealth } from './health-report.js';

export interface MemberFacts {
  readonly id: number;
  readonly name: string;
  /** Whether it is alive in gossip. */
  readonly isAlive: boolean;
  readonly isConnected: boolean;
  readonly hasRoom: boolean;
  /** Whether its log stands still, although the leader has further entries. */
  readonly isStalled: boolean;
  /** Whether it has a recent report of another voter. */
  readonly hears: (id: number) => boolean;
  readonly isInMemory: boolean;
  readonly backup: BackupHealth;
}

export interface ClusterFacts extends Pick<VoterFacts, 'leader' | 'confState'>, Pick<Assessment, 'isStalled'> {
  readonly members: readonly MemberFacts[];
  /** Why the backup makes the leader reject writes. */
  readonly rejection: string | undefined;
}

/** In a large cluster, one fault can cause a warning for each member. */
const maxWarnings = 10;

const stallMessage =
  'the cluster takes no writes, because a majority of the voters stores no entries; check their disks';

/** The one rule behind the status, the web UI, the readiness probe and the exit code of `dcache-client status`. */
export function assess({ leader, confState, members, isStalled, rejection }: ClusterFacts): Assessment {
  const byId = new Map(members.map((member) => [member.id, member]));
  const of = (id: number): MemberFacts => byId.get(id)!;
  const areLinked = (one: number, other: number): boolean => of(one).hears(other) && of(other).hears(one);
  const tolerated = toleratedFailures({
    leader,
    confState,
    areLinked,
    canCommit: (id) => of(id).isAlive && of(id).isConnected && of(id).hasRoom && !of(id).isStalled,
    backupVotesFor: (id) => of(id).backup.canVote,
    mayFailOver: (id) => of(id).isInMemory && of(id).backup.reachesStore,
    reachesStore: (id) => of(id).backup.reachesStore,
  });
  const voters = confState.voters.map(of).filter(({ isAlive, isConnected }) => isAlive && isConnected);
  const brokenLinks = voters.flatMap((one, at) =>
    voters
      .slice(at + 1)
      .filter((other) => !areLinked(one.id, other.id))
      .map((other) => `${one.name} and ${other.name} do not hear each other; check the network between them`),
  );
  const outage = isStalled ? stallMessage : rejection;
  return {
    toleratedFailures: outage === undefined ? tolerated : 0,
    isStalled,
    outage,
    warnings: [...members.flatMap(warningOf), ...brokenLinks].slice(0, maxWarnings),
  };
}

/** The status shows dead members and full disks by itself. */
function warningOf({ name, isAlive, isConnected, hasRoom, isStalled, backup }: MemberFacts): string[] {
  if (!isAlive) return [];
  if (!isConnected) return [`${name} does not respond to the leader; check its process and its network`];
  if (isStalled && hasRoom) return [`${name} stores no new entries; unless it is loading a snapshot, check its disk`];
  return backup.problem === undefined ? [] : [`${name} cannot rely on the backup: ${backup.problem}`];
}
