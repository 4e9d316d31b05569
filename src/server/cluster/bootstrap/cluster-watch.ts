import { type Clock, type Logger, StartError, settingAdvice, settingName } from '#base';
import type { ConflictReport } from '#serf';
import { bootstrapName } from '../../config/settings/names.ts';
import type { LocalLog } from '../../log/local-log.ts';
import type { Pool, PoolMember } from '../gossip/announcement.ts';
import { announcementOf } from '../gossip/announcement.ts';
import { type BackupView, type ClusterAction, decideAction, isRetired } from './cluster-action.ts';
import { isOlder, SupersededError } from './seniority.ts';

export interface ClusterWatchOptions {
  readonly serf: Pool;
  readonly log: Pick<LocalLog, 'cluster' | 'isDurable' | 'dataDir'>;
  /** This node's name. */
  readonly name: string;
  /** Whether this node has addresses to join. */
  readonly hasJoinAddresses: boolean;
  /** Whether this node runs with `--standalone`. */
  readonly isStandalone: boolean;
  /** Whether this node has acknowledged a client write, and so has data to lose. */
  readonly hasClientWrites: () => boolean;
  /** Whether this node stops if it discovers an older cluster. See `seniority.ts`. */
  readonly yields?: boolean;
  /** Returns the state of the backup, or undefined if none is configured. */
  readonly backup?: (() => BackupView | undefined) | undefined;
  readonly adopt: (cluster: string) => Promise<void>;
  readonly onFatal: (error: Error) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long a restarted node may see only nodes of other clusters before it stops, in milliseconds. */
const foreignPoolTimeoutMs = 3_000;
/** A member that gossip wrongly reports as failed refutes the report within this time. */
const refutationMs = 3_000;
/** How long a leader that was paused may need to learn from the backup that it has been replaced. */
const rivalGraceMs = 10_000;
/** Interval at which a persistent problem in the gossip pool is logged again. */
export const logRepeatIntervalMs = 300_000;

/**
 * Watches the gossip pool for clusters. It builds the view for `decideAction`, performs the actions that need no
 * backup, resolves name conflicts, and reports misconfiguration (docs/design/membership.md#bootstrap).
 *
 * Nodes of another cluster are never added, and a pool with two clusters is logged repeatedly. A node that sees only
 * members of another cluster stops in two cases: it has just bootstrapped the smaller cluster and has no client writes,
 * or its `join` addresses lead to a cluster other than the one in its data directory. Neither case loses data. This
 * matters because gossip is not authenticated.
 *
 * A standalone node adds no members, so no node adopts its cluster. Other nodes never cause it to stop.
 */
export class ClusterWatch {
  readonly #options: ClusterWatchOptions;
  /** The keys of the problems that were logged in this interval. */
  readonly #loggedProblems = new Set<string>();
  #cancelReminder: (() => void) | undefined;
  #cancelPoll: (() => void) | undefined;
  #isStopped = false;
  /** Never reset, because a node adopts at most one cluster. */
  #hasChosenCluster = false;
  #hasSeenOwnCluster = false;
  /**
   * Set once a node without a cluster has seen several clusters. `cluster` is the cluster that it would join now, or
   * undefined if there is no single candidate. `sinceMs` is when that choice last changed.
   */
  #contestedChoice: { readonly cluster: string | undefined; readonly sinceMs: number } | undefined;
  /** When this node first saw another cluster without having seen any member of its own. */
  #aloneSinceMs: number | undefined;
  /** A rival cluster in the pool, and when it was first seen. Tracked only on a leader that has a backup. */
  #rival: { readonly cluster: string; readonly sinceMs: number } | undefined;
  #hasFailed = false;
  #hasBootstrapped = false;
  /** When the node last logged that it keeps its name, in monotonic milliseconds. */
  #nameConflictLoggedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: ClusterWatchOptions) {
    this.#options = options;
  }

  /** Whether this node has bootstrapped its cluster since it started. */
  get hasBootstrapped(): boolean {
    return this.#hasBootstrapped;
  }

  /** Whether this node has chosen a cluster to join since it started. */
  get isAdopting(): boolean {
    return this.#hasChosenCluster;
  }

  /** Whether this node has no cluster yet, or has just bootstrapped a cluster and is its only member. */
  get isAlone(): boolean {
    return this.#options.log.cluster === undefined || (this.#hasBootstrapped && !this.#hasSeenOwnCluster);
  }

  /**
   * Returns whether this node wins a name conflict without a vote of the gossip pool. It does if the other node belongs
   * to a different cluster or to none, and this node is standalone or has data to lose. The conflict is logged
   * immediately, and then every five minutes.
   */
  resolveNameConflict(conflict: Pick<ConflictReport, 'name' | 'other' | 'tags'>): boolean {
    const { log, isStandalone, hasClientWrites, clock, logger } = this.#options;
    const { name, other } = conflict;
    const otherCluster = announcementOf(conflict).cluster;
    if (log.cluster === undefined || otherCluster === log.cluster || !(isStandalone || hasClientWrites())) return false;
    const nowMs = clock.monotonicMs();
    // Do not log a node without a cluster: it has just started, and will stop when it loses the pool's vote.
    if (otherCluster === undefined || nowMs - this.#nameConflictLoggedAtMs < logRepeatIntervalMs) return true;
    this.#nameConflictLoggedAtMs = nowMs;
    logger.error(
      { cluster: log.cluster, seen: otherCluster, other },
      `gossip discovered a node in cluster ${otherCluster} that is also named ${name}; ` +
        `this node keeps its name, because ${this.#reasonToStay}; give ` +
        settingAdvice('id', (id) => `one of the nodes a different ${id}, and `) +
        'each cluster its own Serf key',
    );
    return true;
  }

  markBootstrapped(): void {
    this.#hasBootstrapped = true;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelReminder?.();
    this.#cancelPoll?.();
  }

  /** Returns what this node should do now, without doing it. */
  action(): ClusterAction {
    const { log, isStandalone, yields = false, backup } = this.#options;
    return decideAction({ cluster: log.cluster, others: this.#others(), isStandalone, yields, backup: backup?.() });
  }

  /** Checks the pool now. Adopts its cluster if this node has none, and stops a superseded or misplaced node. */
  async poll(): Promise<void> {
    if (this.#isStopped) return;
    const { log, adopt, onFatal } = this.#options;
    const others = this.#others();
    const action = this.action();
    const ownCluster = log.cluster;
    this.#logStandalone(ownCluster, others);
    if (ownCluster === undefined && this.#delayAdoptionIfContested(action)) return;
    if (action.kind === 'superseded') this.#fail(new SupersededError(ownCluster!, action.cluster));
    else if (action.kind === 'join' && ownCluster === undefined && !this.#hasChosenCluster) {
      this.#hasChosenCluster = true;
      try {
        await adopt(action.cluster);
      } catch (error) {
        onFatal(error as Error);
      }
    } else this.#checkForeignClusters(ownCluster, this.#activeClusters());
  }

  /**
   * Runs `poll`, and returns whether this node must not bootstrap. That is the case if another node belongs to an
   * active cluster, or if this node has a backup and has already chosen a cluster.
   */
  async pollForCluster(): Promise<boolean> {
    await this.poll();
    // If there is a backup, a node whose adopted cluster has vanished must fail over. Bootstrapping would fork that
    // cluster's history.
    return this.#activeClusters().size > 0 || (this.#hasChosenCluster && this.#options.backup?.() !== undefined);
  }

  /**
   * Returns whether to wait before adopting one of several clusters, and if so schedules another poll. Adoption is
   * final, so a single false failure report must not decide it. No delay is needed with a backup, which determines the
   * cluster.
   */
  #delayAdoptionIfContested(action: ClusterAction): boolean {
    const { clock, backup } = this.#options;
    const cluster = action.kind === 'join' ? action.cluster : undefined;
    const isContested =
      this.#contestedChoice !== undefined || (cluster === undefined && this.#activeClusters().size > 1);
    if (!isContested || backup?.()) return false;
    if (!this.#contestedChoice || this.#contestedChoice.cluster !== cluster)
      this.#contestedChoice = { cluster, sinceMs: clock.monotonicMs() };
    const remainingMs = this.#contestedChoice.sinceMs + refutationMs - clock.monotonicMs();
    if (cluster === undefined || remainingMs <= 0) return false;
    this.#schedulePoll(remainingMs);
    return true;
  }

  #schedulePoll(ms: number): void {
    this.#cancelPoll?.();
    this.#cancelPoll = this.#options.clock.after(Math.ceil(ms), () => void this.poll());
  }

  /** Returns the member count of each cluster in the pool that may still be serving clients. */
  #activeClusters(): Map<string, number> {
    const last = this.#options.backup?.()?.last;
    return countMembersByCluster(this.#others().filter((member) => !isRetired(member, last)));
  }

  /** Returns the live members of the pool, excluding this node. */
  #others(): PoolMember[] {
    return this.#options.serf.members().filter(({ name, status }) => name !== this.#options.name && status === 'alive');
  }

  get #reasonToStay(): string {
    return this.#options.isStandalone ? 'it runs with --standalone' : 'clients have written to it';
  }

  /**
   * Logs other clusters in the pool, and stops this node if it is clearly misplaced. `pool` has their member counts.
   */
  #checkForeignClusters(ownCluster: string | undefined, pool: ReadonlyMap<string, number>): void {
    if (ownCluster !== undefined && pool.has(ownCluster)) this.#hasSeenOwnCluster = true;
    const largestForeign = [...pool].filter(([cluster]) => cluster !== ownCluster).sort(([, a], [, b]) => b - a)[0];
    if (!largestForeign || (ownCluster === undefined && pool.size < 2)) return;
    const [foreignCluster, foreignNodeCount] = largestForeign;
    const { isStandalone, hasClientWrites, yields } = this.#options;
    const backup = this.#options.backup?.();
    // If there is a backup, the other cluster may be about to enter standby. Stopping this node too would leave neither
    // cluster serving.
    if (backup) return this.#reportRival(foreignCluster, backup);
    if (yields && ownCluster !== undefined && isOlder(ownCluster, foreignCluster) && this.#hasLeader(ownCluster)) {
      this.#logYounger(foreignCluster);
      return;
    }
    // A lone node keeps its cluster if it is standalone, or if stopping would lose the writes of its clients.
    const staysInCluster =
      ownCluster !== undefined &&
      !this.#hasSeenOwnCluster &&
      (isStandalone || (this.#hasBootstrapped && hasClientWrites()));
    const allClusters = new Set(pool.keys());
    if (ownCluster !== undefined) allClusters.add(ownCluster);
    this.#logForeign([...allClusters].sort(), staysInCluster);
    if (ownCluster === undefined || this.#hasSeenOwnCluster) return;
    this.#stopIfMisplaced(ownCluster, foreignCluster, foreignNodeCount, staysInCluster);
  }

  /**
   * Handles a node that sees `count` members of another `cluster`, and none of its own. The node stops if it has
   * bootstrapped a second cluster by mistake, or was started with the wrong data directory.
   */
  #stopIfMisplaced(ownCluster: string, cluster: string, count: number, staysInCluster: boolean): void {
    const { log, clock, hasJoinAddresses } = this.#options;
    const nodes = count === 1 ? 'one node' : `${count} nodes`;
    if (this.#hasBootstrapped) {
      // Of two single nodes, only one may stop. If both have just bootstrapped, the lower cluster ID stays. Otherwise,
      // this node stays, because a node that joins with another cluster's data directory stops by itself.
      const winsTie = count === 1 && (ownCluster < cluster || !this.#isNewlyBootstrapped(cluster));
      if (staysInCluster || winsTie) return;
      this.#fail(
        new StartError(
          'foreign',
          `this node bootstrapped cluster ${ownCluster} alone, but cluster ${cluster} of ${nodes} already existed; they ` +
            `share no data. To join that cluster, start this node with ${settingName('join')}, with or without ` +
            bootstrapName(),
        ),
      );
    } else if (log.isDurable && hasJoinAddresses) {
      this.#aloneSinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - this.#aloneSinceMs < foreignPoolTimeoutMs) this.#schedulePoll(foreignPoolTimeoutMs);
      else
        this.#fail(
          new StartError(
            'foreign',
            `${settingName('data-dir')} ${log.dataDir} belongs to cluster ${ownCluster}, but ${settingName('join')} points ` +
              `to cluster ${cluster} of ${nodes}; nothing was changed. Use a different ${settingName('data-dir')}, or ` +
              "the addresses of this node's own cluster",
          ),
        );
    }
  }

  /**
   * Logs the rival cluster `seen`, once it has been in the pool for `rivalGraceMs`. Only the leader does so, because
   * only it polls the backup often enough to tell a rival from a successor.
   */
  #reportRival(seen: string, { isLeader }: BackupView): void {
    const { log, clock, logger } = this.#options;
    if (!isLeader || this.action().kind === 'enter-standby') return;
    if (this.#rival?.cluster !== seen) this.#rival = { cluster: seen, sinceMs: clock.monotonicMs() };
    const remainingMs = this.#rival.sinceMs + rivalGraceMs - clock.monotonicMs();
    if (remainingMs > 0) this.#schedulePoll(remainingMs);
    else if (this.#markLogged(`rival ${seen}`))
      logger.error(
        { cluster: log.cluster, seen },
        `the gossip pool contains several clusters that share no data: cluster ${seen} has another backup location, ` +
          'or one of the two cannot reach the object store. Give all nodes of a cluster the same ' +
          `${settingName('backup')}, and each cluster its own secret or gossip key`,
      );
  }

  /** Whether a member has bootstrapped `cluster` in its current run, and would add this node. */
  #isNewlyBootstrapped(cluster: string): boolean {
    return this.#others()
      .map(announcementOf)
      .some((other) => !other.isStandalone && other.cluster === cluster && other.bootstrapPhase === 'bootstrapped');
  }

  #fail(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#options.onFatal(error);
  }

  #hasLeader(cluster: string): boolean {
    const alive = this.#options.serf.members().filter(({ status }) => status === 'alive');
    return alive.map(announcementOf).some((member) => member.cluster === cluster && member.isLeader);
  }

  #logYounger(seen: string): void {
    if (!this.#markLogged(`younger ${seen}`)) return;
    const { log, logger } = this.#options;
    logger.error(
      { cluster: log.cluster, seen },
      `cluster ${seen} was bootstrapped while it could not reach this older cluster, and has different data; its nodes will stop automatically`,
    );
  }

  #logForeign(clusters: readonly string[], staysInCluster: boolean): void {
    const seen = clusters.join(', ');
    if (!this.#markLogged(`clusters ${seen} ${staysInCluster}`)) return;
    const { log, logger, yields } = this.#options;
    const advice =
      yields && clusters.some((cluster) => clusters.some((other) => isOlder(cluster, other)))
        ? "the nodes of the younger cluster will stop when they see the older cluster's leader."
        : `check whether ${bootstrapName()} was used more than once.`;
    const stayNotice = staysInCluster
      ? ` This node is the only member of cluster ${log.cluster} and stays in it, because ${this.#reasonToStay}; ` +
        'decide which cluster to keep, and stop the nodes of the other'
      : '';
    logger.error(
      { cluster: log.cluster, seen },
      `the gossip pool contains several clusters that share no data: ${advice}${stayNotice}`,
    );
  }

  /** Logs an attempt to join a standalone node. Both the joining node and the standalone node log it. */
  #logStandalone(ownCluster: string | undefined, others: readonly PoolMember[]): void {
    const { isStandalone, logger } = this.#options;
    for (const member of others) {
      const { name } = member;
      const other = announcementOf(member);
      if (isStandalone && other.raftId && !other.cluster) {
        if (this.#markLogged(`refused ${name}`))
          logger.warn({ name }, `cannot add ${name}: this node runs with --standalone`);
      } else if (ownCluster === undefined && other.isStandalone && this.#markLogged(`standalone ${name}`))
        logger.error(
          { name },
          `${name} runs with --standalone and will not add this node; start ${name} with ${bootstrapName()} ` +
            `instead, or change this node's ${settingName('join')}`,
        );
    }
  }

  /** Records a problem, and returns whether to log it: when it is new, and at intervals while it lasts. */
  #markLogged(key: string): boolean {
    if (this.#loggedProblems.has(key)) return false;
    if (this.#loggedProblems.size === 0)
      this.#cancelReminder = this.#options.clock.after(logRepeatIntervalMs, () => {
        this.#loggedProblems.clear();
        void this.poll();
      });
    this.#loggedProblems.add(key);
    return true;
  }
}

/** The number of members of each cluster. */
function countMembersByCluster(members: readonly PoolMember[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { cluster } of members.map(announcementOf)) {
    if (cluster) counts.set(cluster, (counts.get(cluster) ?? 0) + 1);
  }
  return counts;
}
