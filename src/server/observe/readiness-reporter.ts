import { type Clock, type Logger, parseAddress, settingName } from '#base';
import type { Serf } from '#serf';
import type { Pool, PoolMember } from '../cluster/gossip/announcement.ts';
import { announcementOf } from '../cluster/gossip/announcement.ts';
import type { Joiner } from '../cluster/gossip/joiner.ts';
import { lostQuorumAdvice, type QuorumWatch } from '../cluster/recovery/quorum-watch.ts';
import { bootstrapName } from '../config/settings/names.ts';
import type { ResolvedOptions } from '../config/settings/options.ts';
import type { LocalLog } from '../log/local-log.ts';
import type { Replica } from '../replica/replica.ts';

export interface ReadinessReporterOptions {
  readonly settings: Pick<ResolvedOptions, 'id' | 'bootstrap' | 'inMemory' | 'dataDir'> &
    Partial<Pick<ResolvedOptions, 'bootstrapExpect' | 'resp'>>;
  readonly localNode: {
    readonly serf: Pool & Pick<Serf, 'address'>;
    readonly joiner: Pick<Joiner, 'addresses' | 'fault'>;
    readonly log: (Pick<LocalLog, 'cluster'> & Partial<Pick<LocalLog, 'hasHistory'>>) | undefined;
    readonly rpcAddr?: string;
  };
  readonly replica: Pick<Replica, 'isMember' | 'hasLeader'> &
    Partial<Pick<Replica, 'log'>> & {
      readonly cluster: { readonly quorum: Pick<QuorumWatch, 'fault'>; readonly health?: Replica['cluster']['health'] };
      readonly serving: Pick<Replica['serving'], 'checkReady' | 'isLeaving' | 'whyFenced'>;
    };
  /** Whether the node is restoring or on standby. The backup logs that, so nothing is reported meanwhile. */
  readonly isWaitingForBackup: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long a node must be unready before the first warning, and the interval between later warnings. */
export const firstWarningDelayMs = 30_000;
export const warningIntervalMs = 300_000;
/** How often readiness is checked. */
const pollIntervalMs = 1_000;
/** A node that was ready reports a change after this many checks, so that an ordinary election causes no warning. */
const minUnreadyPolls = 2;
/** Maximum number of members to list by name in a log line. The rest are only counted. */
const maxListedMembers = 10;

/**
 * Logs why a node is not ready. It warns at startup if the settings give the node no way to find a cluster. It logs
 * one line when the node stops being ready, and one when it is ready again. Whenever the node has been unready for
 * `firstWarningDelayMs`, it also logs what the node is waiting for, with advice.
 */
export class ReadinessReporter {
  readonly #options: ReadinessReporterOptions;
  #lastReadyAtMs = 0;
  /** How long the node must have been unready before the next warning. */
  #logAfterMs = firstWarningDelayMs;
  /** The number of checks since the node was last ready. Undefined if it has never been ready. */
  #unreadyPolls: number | undefined;
  #hasLoggedChange = false;
  #stopPolling: (() => void) | undefined;

  constructor(options: ReadinessReporterOptions) {
    this.#options = options;
  }

  /** Call this once gossip is running. */
  start(): void {
    const { settings, localNode, clock, logger } = this.#options;
    const { id, bootstrap, inMemory, dataDir } = settings;
    const { serf, joiner, log } = localNode;
    this.#lastReadyAtMs = clock.monotonicMs();
    this.#stopPolling = clock.every(pollIntervalMs, () => this.#poll());
    const canFindCluster = bootstrap || joiner.addresses.length > 0 || log?.cluster !== undefined;
    if (canFindCluster) return;
    const prefix = inMemory ? 'neither' : `no cluster was found in ${settingName('data-dir')} ${dataDir}, and neither`;
    logger.warn(
      { id },
      `${prefix} ${bootstrapName()} nor ${settingName('join')} was given, so this node will reject requests ` +
        `until a cluster member contacts it at ${serf.address}. To create a cluster, start it with ` +
        `${bootstrapName()}. To join a cluster, start it with ${settingName('join')} HOST:PORT, using the ` +
        `${settingName('serf-addr')} of any member`,
    );
  }

  stop(): void {
    this.#stopPolling?.();
    this.#stopPolling = undefined;
  }

  #poll(): void {
    const { settings, clock, logger, isWaitingForBackup, replica } = this.#options;
    const nowMs = clock.monotonicMs();
    const isReady = replica.serving.checkReady();
    if (isReady || isWaitingForBackup()) {
      if (this.#hasLoggedChange)
        logger.info({ id: settings.id }, `ready again after ${Math.round((nowMs - this.#lastReadyAtMs) / 1_000)} s`);
      this.#hasLoggedChange = false;
      if (isReady || this.#unreadyPolls !== undefined) this.#unreadyPolls = 0;
      this.#lastReadyAtMs = nowMs;
      this.#logAfterMs = firstWarningDelayMs;
      return;
    }
    if (this.#unreadyPolls !== undefined && ++this.#unreadyPolls === minUnreadyPolls && !replica.serving.isLeaving) {
      this.#hasLoggedChange = true;
      logger.warn({ id: settings.id }, `no longer ready: ${this.#whyNoLongerReady()}`);
    }
    const unreadyMs = nowMs - this.#lastReadyAtMs;
    if (unreadyMs < this.#logAfterMs) return;
    this.#logAfterMs = unreadyMs + warningIntervalMs;
    const reason = this.#whyNotReady();
    const seconds = Math.round(unreadyMs / 1_000);
    if (reason !== undefined) logger.warn({ id: settings.id }, `not ready after ${seconds} s: ${reason}`);
  }

  #whyNoLongerReady(): string {
    const { replica } = this.#options;
    if (!replica.isMember) return 'it was removed from the cluster, and is waiting to be added again';
    if (!replica.hasLeader) return `it has no leader; ${this.#describePool()}`;
    return replica.serving.whyFenced ?? replica.cluster.health?.node.checkStuck() ?? 'it is loading a snapshot';
  }

  /** Describes what this node is waiting for. Returns undefined if it only has to catch up with a leader. */
  #whyNotReady(): string | undefined {
    const { localNode, replica } = this.#options;
    const cluster = localNode.log?.cluster;
    if (cluster === undefined)
      return `this node has not joined a cluster; ${this.#describePool()}${this.#bootstrapAdvice()}`;
    if (replica.hasLeader) return replica.cluster.health?.node.checkStuck();
    const { fault } = replica.cluster.quorum;
    if (fault !== undefined) return `${fault}${this.#takeoverAdvice()}`;
    const survivors = this.#survivorNames(cluster);
    if (survivors.length > 0)
      return (
        `cluster ${cluster} cannot elect a leader to add this node, because at least half of its members were ` +
        `restarted without their data, as reported by ${survivors.join(', ')}. ${lostQuorumAdvice(survivors.join(' or '))}`
      );
    if (replica.isMember && replica.log?.otherMemberIds().length === 0)
      return 'this node is the only member, and is still loading its data';
    if (replica.isMember)
      return `cluster ${cluster} has no leader: more than half of its members must be running and able to reach each other; ${this.#describePool()}${this.#takeoverAdvice()}`;
    if (localNode.log?.hasHistory)
      return (
        `this node previously left cluster ${cluster} and cannot rejoin without a leader; if all members were shut down, ` +
        `start the one that stopped last, which has the latest data; ${this.#describePool()}`
      );
    return (
      `no leader has added this node to cluster ${cluster}; ${this.#describePool()}. Check the logs of this node and the ` +
      'leader; common causes are a blocked connection and mismatched certificates or keys'
    );
  }

  /** Returns advice on forcing a takeover. It includes the address, because an embedded node has a random port. */
  #takeoverAdvice(): string {
    const { settings, localNode } = this.#options;
    const address = settings.resp ? parseAddress(localNode.rpcAddr ?? '') : undefined;
    if (address === undefined) return '';
    return (
      '. Only if the missing members are permanently lost, run this command to continue without them: ' +
      `redis-cli -h ${address.host} -p ${address.port} CLUSTER FAILOVER TAKEOVER`
    );
  }

  /** Names up to `maxListedMembers` live members that report a permanent loss of the cluster's majority. */
  #survivorNames(cluster: string): string[] {
    const isSurvivor = (member: PoolMember): boolean =>
      member.status === 'alive' && announcementOf(member).cluster === cluster && announcementOf(member).hasLostQuorum;
    return this.#otherMembers()
      .filter(isSurvivor)
      .slice(0, maxListedMembers)
      .map(({ name }) => name);
  }

  #otherMembers(): PoolMember[] {
    const { settings, localNode } = this.#options;
    return localNode.serf.members().filter(({ name }) => name !== settings.id);
  }

  /** Describes the gossip pool apart from this node. */
  #describePool(): string {
    const { joiner } = this.#options.localNode;
    const others = this.#otherMembers();
    const names = others
      .slice(0, maxListedMembers)
      .map(({ name, status }) => (status === 'alive' ? name : `${name} (${status})`));
    if (others.length > maxListedMembers) names.push(`${others.length - maxListedMembers} more`);
    const pool = names.length > 0 ? `gossip has discovered ${names.join(', ')}` : 'gossip has discovered no other node';
    const { addresses, fault } = joiner;
    return fault === undefined ? pool : `${pool}, and no peer is reachable at ${addresses.join(', ')} (${fault})`;
  }

  /** Returns advice on forming a cluster as a suffix for the text from `#describePool`. May be empty. */
  #bootstrapAdvice(): string {
    const { joiner } = this.#options.localNode;
    const others = this.#otherMembers().filter(({ status }) => status === 'alive');
    if (others.length === 0)
      return joiner.addresses.length > 0 ? '' : `; use ${bootstrapName()} or ${settingName('join')}`;
    const clusters = new Set(others.map((member) => announcementOf(member).cluster).filter((cluster) => cluster));
    if (clusters.size === 0 && !this.#options.settings.bootstrapExpect)
      return `, and none of them has a cluster: start one of them with ${bootstrapName()}`;
    return clusters.size > 1 ? `, which belong to several clusters: ${[...clusters].sort().join(', ')}` : '';
  }
}
