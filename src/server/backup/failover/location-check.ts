import { settingName } from '#base';
import { logRepeatIntervalMs } from '../../cluster/bootstrap/cluster-watch.ts';
import { announcementOf } from '../../cluster/gossip/announcement.ts';
import type { IdFile } from '../../cluster/id-file.ts';
import type { BackupContext } from '../backup-context.ts';
import { type LookupResult, ObjectLookup } from './object-lookup.ts';

/** Interval at which a voting follower tests read access, and at which any node retries a failed check. */
const readIntervalMs = 5_000;
/**
 * Intervals between location comparisons, for the follower in a two-voter cluster and for all other nodes. They are
 * long because each comparison writes an object, which costs as much as twelve reads.
 */
const pairCompareIntervalMs = 15_000;
const compareIntervalMs = 120_000;
/** A check that takes longer than this many milliseconds is treated as failed. */
const checkTimeoutMs = 8_000;
const minTaskIntervalMs = 1_000;

type Context = Pick<
  BackupContext,
  'replica' | 'localNode' | 'chain' | 'node' | 'tasks' | 'timing' | 'clock' | 'logger'
>;

/**
 * Checks that this node can use its backup location, and that the other members have the same one. It writes an object
 * with a new name, and asks them to read it. Neither equal URLs nor equal records would prove that: a path can be local
 * to each machine, and a backup can be copied. (docs/design/failover.md#one-backup-for-all-members)
 */
export class LocationCheck {
  readonly lookup: ObjectLookup;
  /** Keeps `#mismatched` across a restart, which may happen during a partition. */
  readonly file: IdFile;
  readonly #context: Context;
  readonly #isMember: () => boolean;
  /** The members that use a different backup location or have no backup. */
  readonly #mismatched = new Set<number>();
  /** The members confirmed to share this node's location since they last connected. */
  readonly #confirmed = new Set<number>();
  /**
   * The members whose test object this node did not find. That does not prove a mismatch, because the object may have
   * been deleted, so this node checks these members with its own test object.
   */
  readonly #suspects = new Set<number>();
  /** When each member was last asked to look up a test object. A member's entry is deleted when it connects. */
  readonly #lastLookupAtMs = new Map<number, number>();
  #lastCheckAtMs = Number.NEGATIVE_INFINITY;
  #isChecking = false;
  #error: Error | undefined;
  #lastWarning: { readonly key: string; readonly atMs: number } | undefined;

  constructor(context: Context, isMember: () => boolean) {
    this.#context = context;
    this.#isMember = isMember;
    this.file = context.localNode.idFile('backup-separate');
    this.lookup = new ObjectLookup(context, (from, result) => this.#onLookup(from, result));
  }

  async load(): Promise<void> {
    await this.file.load();
    for (const id of this.file.loadedIds) this.#mismatched.add(id);
  }

  start(): void {
    const { tasks, timing } = this.#context;
    tasks.signal.addEventListener('abort', () => this.lookup.cancelAll());
    const intervalMs = (): number => Math.max(timing.pollMs, minTaskIntervalMs);
    void tasks.repeat('location', intervalMs, () => this.#runDueChecks());
  }

  /** Rechecks a member that has connected. A durable member may have restarted with the same ID but a new location. */
  onConnect(id: number): void {
    this.#confirmed.delete(id);
    this.#lastLookupAtMs.delete(id);
    this.#context.tasks.wake('location');
  }

  /** False if another member could lead without this node seeing its records and heartbeats. */
  get isShared(): boolean {
    return this.#mismatched.size === 0;
  }

  /** Whether all other voters are confirmed to share this location. */
  get isConfirmed(): boolean {
    const { log } = this.#context.replica;
    return this.isShared && log.status().confState.voters.every((id) => id === log.id || this.#confirmed.has(id));
  }

  /**
   * Why this follower cannot access the object store. Undefined on the leader, whose regular requests reveal errors.
   */
  get accessError(): string | undefined {
    const { chain, replica, clock } = this.#context;
    if (replica.log.isLeader) return undefined;
    const isOverdue = this.#isChecking && clock.monotonicMs() - this.#lastCheckAtMs >= checkTimeoutMs;
    return this.#error?.message ?? (isOverdue ? `${chain.archive.url} is not responding` : undefined);
  }

  /** Describes which members use a different location. Undefined while `isShared` is true. */
  get mismatch(): string | undefined {
    if (this.isShared) return undefined;
    const { chain, replica } = this.#context;
    // A node that has restarted without its data has two IDs.
    const names = [...new Set([...this.#mismatched].map((id) => replica.nameOf(id) ?? id))].sort();
    return (
      `${chain.archive.url} is not shared with ${names.join(', ')}. Backups continue, but failover is ` +
      `disabled. Use the same ${settingName('backup')} on all nodes: one bucket and prefix, or a directory on ` +
      'a shared file system'
    );
  }

  async #runDueChecks(): Promise<void> {
    if (!this.#isMember()) return;
    const { replica, chain, clock } = this.#context;
    const { voters } = replica.log.status().confState;
    const isFollowingVoter = voters.includes(replica.log.id) && replica.hasLeader && !replica.log.isLeader;
    const peers = this.#updatePeers();
    const nowMs = clock.monotonicMs();
    const recheckIntervalMs = isFollowingVoter && voters.length === 2 ? pairCompareIntervalMs : compareIntervalMs;
    const isDue = (id: number): boolean => {
      const isKnown = this.#confirmed.has(id) || this.#mismatched.has(id);
      const sinceLookupMs = nowMs - (this.#lastLookupAtMs.get(id) ?? Number.NEGATIVE_INFINITY);
      return sinceLookupMs >= (isKnown ? recheckIntervalMs : readIntervalMs);
    };
    const isReadDue = nowMs - this.#lastCheckAtMs >= readIntervalMs;
    // After an error, only a successful write proves that access is restored.
    if (peers.some(isDue) || (isReadDue && this.#error)) await this.#runCheck(() => this.#compare(peers));
    else if (isReadDue && isFollowingVoter) await this.#runCheck(() => chain.archive.readSignal('standby'));
    this.#saveAndWarn();
  }

  /**
   * Updates the member sets from gossip and the Raft configuration, and starts connecting to the members that need a
   * check. Returns those that are connected and support object lookups.
   */
  #updatePeers(): number[] {
    const { replica, localNode, node } = this.#context;
    const { voters, learners } = replica.log.status().confState;
    const memberIds = new Set([...voters, ...learners]);
    const peers: number[] = [];
    for (const member of localNode.membersOf(node.cluster())) {
      const { raftId: id = 0, hasWitness: hasBackup, declinesVote } = announcementOf(member);
      const isVoter = voters.includes(id);
      // The voter list is empty until this node has learned the configuration, so any member may be a voter.
      const needsCheck = isVoter || voters.length === 0 || this.#suspects.has(id) || this.#mismatched.has(id);
      memberIds.add(id);
      // This learner will never become leader, so its location does not matter.
      if (declinesVote && learners.includes(id)) this.#mismatched.delete(id);
      else if (!hasBackup) {
        if (isVoter || learners.includes(id)) this.#mismatched.add(id);
      } else if (needsCheck && replica.links.ensureConnected(id, member.name)) peers.push(id);
    }
    // Without a leader, a node does not know the current members.
    if (replica.hasLeader && replica.isMember) this.#forgetAllExcept(memberIds);
    return peers;
  }

  #forgetAllExcept(memberIds: ReadonlySet<number>): void {
    for (const ids of [this.#mismatched, this.#confirmed, this.#suspects, this.#lastLookupAtMs])
      for (const id of ids.keys()) if (!memberIds.has(id)) ids.delete(id);
  }

  /** Runs an object store operation, and records its start time and error for `accessError`. */
  async #runCheck(run: () => Promise<unknown>): Promise<void> {
    this.#lastCheckAtMs = this.#context.clock.monotonicMs();
    this.#isChecking = true;
    this.#error = await run().then(
      () => undefined,
      (error: Error) => error,
    );
    this.#isChecking = false;
  }

  /** Writes a test object, and asks each peer whether it can read that object. */
  #compare(peers: readonly number[]): Promise<void> {
    const { chain, tasks } = this.#context;
    for (const id of peers) this.#lastLookupAtMs.set(id, this.#lastCheckAtMs);
    return chain.archive.testWrite(async (name) => {
      if (tasks.signal.aborted) return;
      // This read only tests this node's own access, so its result is unused.
      const ownRead = chain.archive.storage.get(name);
      const checkPeer = async (id: number): Promise<void> => {
        const result = await this.lookup.request(id, name);
        if (result === 'found') this.#recordResult(id, 'shared');
        // Check that the object still exists, because the location may have been emptied in the meantime.
        else if (result === 'missing' && (await chain.archive.storage.get(name))) this.#recordResult(id, 'separate');
      };
      const steps = [ownRead, ...peers.map(checkPeer)];
      // Wait for all reads before rethrowing an error, because the test object is deleted afterwards.
      await Promise.allSettled(steps);
      await Promise.all(steps);
    });
  }

  /** Handles the result of looking up the test object of the member `from`. */
  #onLookup(from: number, result: LookupResult): void {
    if (result === 'found') this.#recordResult(from, 'shared');
    else if (result === 'missing' && !this.#mismatched.has(from) && !this.#suspects.has(from)) {
      this.#suspects.add(from);
      // Repeat this node's own test immediately, as for a new connection.
      this.onConnect(from);
    }
  }

  #recordResult(id: number, location: 'shared' | 'separate'): void {
    this.#suspects.delete(id);
    if (location === 'shared') {
      this.#confirmed.add(id);
      this.#mismatched.delete(id);
    } else {
      this.#mismatched.add(id);
      this.#confirmed.delete(id);
    }
    this.#context.replica.cluster.health.update();
  }

  #saveAndWarn(): void {
    const { tasks, clock, logger } = this.#context;
    if (tasks.signal.aborted) return;
    this.file.update([...this.#mismatched]);
    const problem = this.mismatch ?? this.accessError;
    const atMs = clock.monotonicMs();
    // Deduplicate access errors under one key, because each message contains a different test object name.
    const key = this.mismatch ?? 'access';
    if (!problem || (this.#lastWarning?.key === key && atMs - this.#lastWarning.atMs < logRepeatIntervalMs)) return;
    this.#lastWarning = { key, atMs };
    logger.warn({}, `this node cannot rely on the backup: ${problem}`);
  }
}
