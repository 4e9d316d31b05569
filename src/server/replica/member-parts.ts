import type { RaftStatus } from '#raft';
import { librariesIn } from '#state';
import { canBeFull } from '#store';
import { ClusterHealth } from '../cluster/health/cluster-health.ts';
import { Departure } from '../cluster/membership/departure.ts';
import { DownList } from '../cluster/membership/down-list.ts';
import { LostNodes, nodesOf } from '../cluster/membership/lost-nodes.ts';
import { Membership } from '../cluster/membership/membership.ts';
import type { GossipMember } from '../cluster/membership/membership-view.ts';
import { NearbyLog } from '../cluster/nearby-log.ts';
import { isTooOld } from '../cluster/peers/handshake.ts';
import { forceQuorum } from '../cluster/recovery/forced-quorum.ts';
import { LeaveNotices } from '../cluster/recovery/leave-notices.ts';
import { lostVoters, QuorumWatch } from '../cluster/recovery/quorum-watch.ts';
import { describeResetObstacle, Recovery } from '../cluster/recovery/recovery.ts';
import { AbandonedError } from '../cluster/recovery/takeover.ts';
import { WriteLosses } from '../cluster/recovery/write-losses.ts';
import type { VolumeGate } from '../log/volume-gate.ts';
import { LocalOutage } from '../serving/local-outage.ts';
import type { Links, PartOptions } from './replica-options.ts';
import type { StateParts } from './state-parts.ts';

export interface MemberParts {
  readonly membership: Membership;
  readonly departure: Departure;
  readonly lostNodes: LostNodes;
  readonly leaveNotices: LeaveNotices;
  readonly nearbyLog: NearbyLog;
  readonly recovery: Recovery;
  readonly health: ClusterHealth;
  readonly localOutage: LocalOutage;
  readonly quorum: QuorumWatch;
  /** Lets an operator continue the cluster without its lost majority. See `forced-quorum.ts`. */
  readonly forceQuorum: () => Promise<void>;
}

/** Callbacks into the `Replica`, for components that do not exist yet when these components are created. */
interface MemberHooks {
  readonly nameOf: (id: number) => string | undefined;
  readonly status: () => RaftStatus | undefined;
  readonly memberNames: () => string[];
  readonly volume: () => VolumeGate;
  /** Appends an entry without commands, to test which members are storing new entries. */
  readonly appendProbe: () => Promise<void>;
}

/** Creates the components of a `Replica` that manage its membership and monitor its members. */
export function createMemberParts(
  options: PartOptions,
  { log, time, stateMachine }: StateParts,
  links: Links,
  hooks: MemberHooks,
): MemberParts {
  const { settings, localNode, writeLosses = new WriteLosses(), clock, logger } = options;
  const { removeFailedAfterMs } = settings;
  // The dependency is circular: `membership` calls `leaveNotices` and `recovery`, which need its view of gossip.
  const membership: Membership = new Membership({
    log,
    serf: localNode.serf,
    clock,
    logger,
    removeFailedAfterMs,
    voters: settings.voters,
    standalone: settings.standalone,
    directory: () => stateMachine.directory,
    cluster: () => localNode.openLog.cluster,
    ensureConnected: (id, name, rpcAddr) => links.ensureConnected(id, name, rpcAddr),
    canRead: (id) => !isTooOld(links.featureOf(id) ?? 0, stateMachine.level),
    hasStopped: (id) => leaveNotices.byRaftId.has(id),
    pollAdmission: (node) => recovery.pollAdmission(node),
    appendProbe: hooks.appendProbe,
    isDurable: !settings.inMemory,
  });
  const departure = new Departure(log, links, clock, membership);
  const members = (): GossipMember[] =>
    membership.observeGossip().filter(({ cluster }) => cluster === localNode.openLog.cluster);
  const lostNodes = new LostNodes({
    gossip: () => nodesOf(localNode.openLog.cluster, localNode.serf.members()),
    down: new DownList(() => localNode.openLog.cluster),
    members: hooks.memberNames,
    isLeading: () => log.isLeader && log.status().appliedTerm === log.status().term,
    // Only embedded nodes track outages. Their `expect` option is the smallest size that the cluster should have.
    isElastic: () => options.isEmbedded === true && hooks.memberNames().length >= (settings.bootstrapExpect ?? 0),
    clock,
  });
  const leaveNotices = new LeaveNotices({ log, links, members, clock });
  const nearbyLog = new NearbyLog({ log, links, membership, zone: settings.zone, clock });
  const recovery = new Recovery({
    log,
    members,
    leaveNotices: leaveNotices.byRaftId,
    links,
    directory: () => stateMachine.directory,
    time,
    libraries: () => librariesIn(stateMachine.store),
    eviction: () => stateMachine.eviction,
    featureOf: (id) => links.featureOf(id),
    isInMemory: settings.inMemory,
    hasWitness: settings.backup !== undefined,
    resetObstacle: () => describeResetObstacle(settings, options.isBackupShared?.() ?? true),
    onAbandoned: () => options.onFatal(new AbandonedError(settings.inMemory ? undefined : settings.dataDir)),
    onTakeover: () => writeLosses.record('takeover', clock.wallMs()),
    clock,
    logger,
  });
  stateMachine.onRenewal = ({ keptKeys, atMs }) => writeLosses.recordFromLog(keptKeys ? 'keep-keys' : 'reset', atMs);

  const health = new ClusterHealth({
    log,
    links,
    gossip: () => localNode.serf.members(),
    nameOf: hooks.nameOf,
    hasDisks: !settings.inMemory,
    volume: hooks.volume,
    memory: () => {
      const { store, eviction, refusals } = stateMachine;
      return { keptBytes: canBeFull(eviction) ? store.keptBytes() : 0, maxBytes: store.stats().maxBytes, refusals };
    },
    lostNodes,
    writeLosses,
    backup: () => options.backupHealth?.(),
    security: options.security,
    clock,
  });
  const localOutage = new LocalOutage({
    status: hooks.status,
    health: health.node,
    survey: (ids) => recovery.survey(members().filter(({ raftId }) => ids.includes(raftId))),
    probeHost: (id) => links.probeHost(id),
    hasWitness: settings.backup !== undefined,
    clock,
  });
  const quorum = new QuorumWatch({
    poll: () => {
      leaveNotices.forwardVoterNotices();
      return lostVoters({
        confState: log.status().confState,
        hasStopped: (id) => leaveNotices.byRaftId.has(id),
        identityOf: (id) => stateMachine.directory.get(id),
        gossip: membership.observeGossip(),
      });
    },
    hasLeader: () => log.leader() !== 0,
    recover: () => recovery.attempt(),
    cluster: () => localNode.openLog.cluster,
    announce: (hasLostQuorum) => localNode.announce({ hasLostQuorum }),
    clock,
    logger,
  });

  return {
    membership,
    departure,
    lostNodes,
    leaveNotices,
    nearbyLog,
    recovery,
    health,
    localOutage,
    quorum,
    forceQuorum: () => forceQuorum({ log, recovery, members, clock }),
  };
}
