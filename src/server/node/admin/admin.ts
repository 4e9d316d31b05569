import { pause } from '#base';
import type { RestoreResult } from '#protocol';
import {
  CommandType,
  checkReply,
  DcacheError,
  minMemoryLimitBytes,
  ReadLevel,
  type ServerInfo,
} from '#protocol/commands';
import { writeSnapshotFile } from '#state';
import type { NodeContext } from '../../api/context/node-context.ts';
import type { AdminHandler, PendingRestore, SavedSnapshot } from '../../api/grpc/admin.ts';
import type { Diagnostics } from '../../api/http/internal.ts';
import type { Gossip } from '../../cluster/gossip/gossip.ts';
import type { ReplicatedLog } from '../../log/replicated-log.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Router } from '../../replica/router.ts';
import { checkSnapshotFits } from './restore-check.ts';
import { SnapshotFileReader } from './snapshot-file.ts';
import { SnapshotRestore } from './snapshot-restore.ts';

/** Rethrows an error, adding advice on saving a snapshot without a majority if there is no leader. */
function rethrowWithQuorumAdvice(error: unknown): never {
  if (!(error instanceof DcacheError && error.code === 'no-leader')) throw error;
  const advice = "to save this node's possibly stale data without a quorum, set the consistency level to local";
  throw new DcacheError('no-leader', `${error.message}; ${advice}`, { cause: error });
}

/** How long a save waits until committed entries are applied, and how often it checks, in milliseconds. */
const catchUpTimeoutMs = 60_000;
const catchUpPollMs = 20;

/**
 * How long a leadership transfer waits to learn the new leader's name, in milliseconds. An election takes less time.
 */
const leaderWaitMs = 5_000;

/** The Raft ID that `log.leader()` returns while no leader is known. */
const noLeader = 0;

/** Implements a node's administrative operations. */
export class Admin implements AdminHandler {
  readonly diagnostics: Diagnostics;
  readonly #replica: Replica;
  readonly #gossip: Pick<Gossip, 'forceLeave'>;
  readonly #context: NodeContext;
  readonly #stop: () => void;
  #isSaving = false;
  #isRestoring = false;

  /** `stop` is called to shut the node down after it has left the cluster. */
  constructor(
    replica: Replica,
    gossip: Pick<Gossip, 'forceLeave'>,
    diagnostics: Diagnostics,
    context: NodeContext,
    stop: () => void,
  ) {
    this.#replica = replica;
    this.#gossip = gossip;
    this.diagnostics = diagnostics;
    this.#context = context;
    this.#stop = stop;
  }

  /** Waits until the node accepts requests, and returns its replica. Rejects while the node is starting or stopping. */
  async #admitRequest(): Promise<Replica> {
    await this.#replica.requests.admit();
    return this.#replica;
  }

  /** Like `#admitRequest`, for a change of the leader or the members. */
  async #admitMemberChange(): Promise<Replica> {
    return this.#replica.serving.admit('member-change', 'none') === 'run' ? this.#replica : this.#admitRequest();
  }

  async setMaxBytes(maxBytes: number): Promise<void> {
    if (!Number.isSafeInteger(maxBytes) || maxBytes < minMemoryLimitBytes)
      throw new DcacheError('bad-argument', `the memory limit must be at least 1 MiB, got ${maxBytes} bytes`);
    const { requests, router, stateMachine } = await this.#admitRequest();
    // The command also sets the eviction policy, so this node must know the current one.
    await this.#readBarrier(router);
    checkReply(await requests.write({ type: CommandType.configure, maxBytes, eviction: stateMachine.eviction }));
  }

  /** Transfers leadership to the voter named `to`, or to any voter. Returns the new leader's name, or '' if unknown. */
  async transferLeadership(to: string | undefined): Promise<string> {
    const { log, router } = await this.#admitMemberChange();
    this.#checkIsLeader(log, router.servers());
    if (to === this.#context.settings.id) return to;
    if (to !== undefined) await this.#readBarrier(router);
    try {
      await log.transferLeadership(to === undefined ? undefined : this.#requireVoterId(to, log));
    } catch (error) {
      if (error instanceof DcacheError) throw error;
      throw new DcacheError('precondition-failed', `failed to transfer leadership: ${(error as Error).message}`, {
        cause: error,
      });
    }
    return (await this.#waitForLeaderName(log, router)) ?? to ?? '';
  }

  /** Waits for the new leader, which becomes known shortly after the transfer, and returns its name. */
  async #waitForLeaderName(log: ReplicatedLog, router: Router): Promise<string | undefined> {
    const { clock } = this.#context;
    const untilMs = clock.monotonicMs() + leaderWaitMs;
    while (log.leader() === noLeader && clock.monotonicMs() < untilMs)
      await this.#replica.serving.waitForChange(untilMs);
    return router.servers().find((server) => server.isLeader)?.id;
  }

  /**
   * Removes a member from the cluster. If `id` names another member, that member must be dead and this node must be the
   * leader. If `id` is undefined or names this node, this node leaves. The result is then a function that shuts the
   * node down, so that the caller can send its reply first.
   */
  async leave(id: string | undefined): Promise<(() => void) | undefined> {
    const { log, router, cluster } = await this.#admitMemberChange();
    if (id !== undefined && id !== this.#context.settings.id) {
      this.#checkIsLeader(log, router.servers());
      await this.#readBarrier(router);
      await this.#removeDead(id);
      return undefined;
    }
    const result = await cluster.departure.leave();
    if (result === 'last')
      throw new DcacheError(
        'precondition-failed',
        `${this.#context.settings.id} is the last voter and cannot leave; stop it to shut down the cluster`,
      );
    // `unheard` means that the removal was not confirmed.
    if (result === 'unheard' && !this.#context.settings.inMemory && log.leader() !== noLeader)
      throw new DcacheError(
        'precondition-failed',
        `${this.#context.settings.id} cannot leave, because a majority of the other voters did not respond; start or remove the missing voters first`,
      );
    if (result === 'unheard') throw new DcacheError('no-leader', 'no leader accepted the request to leave; try again');
    this.#context.logger.info({ id: this.#context.settings.id }, "leaving the cluster at a client's request");
    return this.#stop;
  }

  /**
   * Starts saving a snapshot. Only one may be open at a time, because an open snapshot keeps overwritten entries in
   * memory.
   */
  async saveSnapshot(level: ReadLevel): Promise<SavedSnapshot> {
    const { log, router } = await this.#admitRequest();
    if (this.#isSaving)
      throw new DcacheError('busy', 'this node is already saving a snapshot for another client; try another node');
    this.#isSaving = true;
    try {
      // After a linearizable read, the store has every acknowledged write, even on a follower.
      await router.readMany([], { level }).catch(rethrowWithQuorumAdvice);
      if (level === ReadLevel.local) await this.#waitUntilApplied(log);
      // The rest runs in one event loop turn, so that the position in the log matches the entries.
      const { appliedIndex, appliedTerm, isReadable } = log.status();
      if (!isReadable)
        throw new DcacheError(
          'not-ready',
          'this node is installing a snapshot from another node; try again in a moment',
        );
      const { store, stampMs, keyCount: entries } = this.#replica.stateMachine;
      const { liveBytes } = store.stats();
      const { id, cluster } = this.diagnostics.status();
      const snapshot = store.snapshot();
      return {
        moment: { entries, liveBytes, id, cluster, appliedIndex, appliedTerm, stampMs },
        chunks: writeSnapshotFile(snapshot.chunks()),
        close: () => {
          snapshot.close();
          this.#isSaving = false;
        },
      };
    } catch (error) {
      this.#isSaving = false;
      throw error;
    }
  }

  /** Starts receiving a snapshot file. The cluster is not changed until `finish` has validated the whole file. */
  restoreSnapshot(): PendingRestore {
    const { router, requests, stateMachine, time } = this.#replica;
    requests.check();
    if (this.#isRestoring)
      throw new DcacheError('busy', 'this node is already restoring a snapshot for another client');
    this.#isRestoring = true;
    const { maxValueBytes } = this.#context.settings;
    const { maxBytes } = stateMachine.store.stats();
    const reader = SnapshotFileReader.forStore(maxBytes, (message) => this.#context.logger.warn({}, message));
    return {
      write: (chunk) => reader.write(chunk),
      finish: async (replace): Promise<RestoreResult> => {
        const snapshotStore = reader.finish();
        await this.#readBarrier(router);
        const existingKeyCount = stateMachine.keyCount;
        if (existingKeyCount > 0 && !replace)
          throw new DcacheError(
            'precondition-failed',
            `the cluster holds ${existingKeyCount} ${existingKeyCount === 1 ? 'entry' : 'entries'}; restore into an empty cluster, or replace the existing data`,
          );
        const { eviction, store } = stateMachine;
        const limits = { maxBytes: store.stats().maxBytes, maxValueBytes, eviction, nowMs: time.nowMs() };
        await checkSnapshotFits(snapshotStore, limits);
        const restore = new SnapshotRestore({
          write: (command) => router.write(command),
          clock: this.#context.clock,
          nowMs: () => time.nowMs(),
          maxValueBytes,
          eviction,
          waitForStore: async () => {
            await this.#readBarrier(router);
            return stateMachine.store;
          },
        });
        const result = await restore.run(snapshotStore, replace);
        this.#context.logger.info({ ...result, replaced: replace ? existingKeyCount : 0 }, 'restored a snapshot');
        return result;
      },
      close: () => {
        this.#isRestoring = false;
      },
    };
  }

  /** Waits until the entries known to be committed are applied, because a restarted node may be replaying its log. */
  async #waitUntilApplied(log: ReplicatedLog): Promise<void> {
    const clock = this.#context.clock;
    const { commitIndex } = log.status();
    const deadlineMs = clock.monotonicMs() + catchUpTimeoutMs;
    for (;;) {
      const { appliedIndex } = log.status();
      if (appliedIndex >= commitIndex) return;
      if (clock.monotonicMs() >= deadlineMs)
        throw new DcacheError(
          'busy',
          `this node has applied only ${appliedIndex} of ${commitIndex} entries; try again`,
        );
      await pause(clock, catchUpPollMs);
    }
  }

  /**
   * Waits until this node has applied every committed write and membership change. A new leader must do so before it
   * looks up members by name.
   */
  async #readBarrier(router: Router): Promise<void> {
    await router.readMany([], { level: ReadLevel.linearizable });
  }

  /**
   * Removes a dead member from Raft, unless the leader has already done so. Also marks a failed member as left in
   * gossip, so that it is no longer reported as lost. Rejects for a live member, which would rejoin immediately.
   */
  async #removeDead(name: string): Promise<void> {
    const { log, links, cluster: members } = await this.#admitMemberChange();
    const id = this.#findMemberId(name, log);
    const { cluster } = this.diagnostics.identity();
    const gossipMember = members.membership
      .observeGossip()
      .find((member) => (id === undefined ? member.name === name && member.cluster === cluster : member.raftId === id));
    const hasFailed = gossipMember?.status === 'failed' || members.lostNodes.list().includes(name);
    if (id === undefined && !hasFailed) throw new DcacheError('not-found', `${name} is not a member of this cluster`);
    // Gossip takes several seconds to notice that a durable node has stopped.
    const hasExited = id !== undefined && links.hasExited?.(id) === true;
    if (gossipMember?.status === 'alive' && !hasExited)
      throw new DcacheError(
        'precondition-failed',
        `${name} is alive at ${gossipMember.rpcAddr}; send the leave request to that node`,
      );
    if (id !== undefined) await members.membership.remove(id, 'client');
    members.lostNodes.forget(name);
    // Other nodes may have seen a failure that happened before this node started.
    if (hasFailed || hasExited || !gossipMember) await this.#gossip.forceLeave(name);
    this.#context.logger.info({ id: name }, "removed a member at a client's request");
  }

  #checkIsLeader(log: ReplicatedLog, servers: readonly ServerInfo[]): void {
    if (log.leader() === log.id) return;
    const leader = servers.find((server) => server.isLeader);
    if (!leader) throw new DcacheError('no-leader', 'no leader is known; try again');
    throw new DcacheError(
      'not-leader',
      `this node is not the leader; send the request to ${leader.id} at ${leader.rpcAddr}`,
    );
  }

  #requireVoterId(name: string, log: ReplicatedLog): number {
    const id = this.#findMemberId(name, log);
    if (id === undefined || !log.status().confState.voters.includes(id))
      throw new DcacheError('not-found', `${name} is not a voter in this cluster`);
    return id;
  }

  #findMemberId(name: string, log: ReplicatedLog): number | undefined {
    const { voters, learners } = log.status().confState;
    const { directory } = this.#replica.stateMachine;
    return [...voters, ...learners].find((id) => directory.get(id)?.name === name);
  }
}
