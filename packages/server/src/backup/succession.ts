import { BackupError, formatTime, type Head } from '@dcache/backup';
import { inTime, pause, settingName } from '@dcache/base';
import { DcacheError } from '@dcache/protocol/commands';
import { type BackupView, electionMs, type Fate } from '../members/fate.js';
import type { LocalNode } from '../members/local-node.js';
import type { BackupBasis } from './basis.js';
import { Call } from './call.js';
import type { Handover } from './handover.js';
import { giveUp, giveWay } from './retirement.js';
import { startFromBackup } from './start.js';
import { UncheckedDisk } from './unchecked-disk.js';
import { ForeignBackupError } from './uploader.js';

/** How long a node that can start without the storage waits for it, in milliseconds. */
const checkMs = 3_000;
/** Interval of the checks of this node's own state, in milliseconds. */
const stepMs = 10;

/** What a standby passes on to the empty node that replaces it in its process. */
export interface Restart {
  /** The hash of the record after which the writer was silent, so that the new node need not wait again. */
  readonly silentAfter: string | undefined;
  /** Whether the backup has all that the old node had. */
  readonly isSaved: boolean;
}

export interface SuccessionOptions {
  readonly localNode: Pick<LocalNode, 'fate' | 'decide' | 'openLog' | 'announce'>;
  /** Undefined for the first node of a process. */
  readonly restart: Restart | undefined;
  readonly onRestart: (restart: Restart) => void;
}

/**
 * The driver of `fateOf` for the backup: it polls the storage, provides the view, and carries the fate out. Its states:
 *
 *   reading   the first node of a process has not read the chain, so it must not choose a cluster. `open` leads to active
 *   active    the node starts, elects or serves. `found` leads to claiming; the fates `stand-by` and `fail-over` lead to standby
 *   claiming  the node restores the backup and becomes its writer. Success leads to active
 *   standby   with the data of its old cluster: `join` and `resume` end this node, and an empty one begins as a standby
 *             empty: `join` leads to active, and `resume` to claiming
 *
 * So a Raft log and a state machine belong to one cluster for their whole life, and no client connection sees two histories.
 */
export class Succession {
  readonly #basis: BackupBasis;
  readonly #handover: Handover;
  readonly #options: SuccessionOptions;
  readonly #call: Call;
  #state: BackupView['state'];
  #unchecked: UncheckedDisk | undefined;
  /** Whether Raft has started. */
  #isRunning = false;
  #isStopping = false;
  #hasWritten = false;
  /** The number of operators who wait for a failover. */
  #permits = 0;
  #hasRest = false;
  /** Resolves when Raft has stopped, with `Restart.isSaved`. */
  #retired: Promise<boolean> | undefined;
  #silentAfter: string | undefined;
  #leaderlessSinceMs: number | undefined;
  #polledAllMs = Number.NEGATIVE_INFINITY;

  constructor(basis: BackupBasis, handover: Handover, options: SuccessionOptions) {
    this.#basis = basis;
    this.#handover = handover;
    this.#options = options;
    this.#call = new Call(basis.chain, basis.timing, basis.clock);
    this.#state = options.restart ? 'standby' : 'reading';
    this.#silentAfter = options.restart?.silentAfter;
    basis.uploader.onCompared = (unproven) => this.#endDoubt(unproven);
  }

  get standsBy(): boolean {
    return this.#state === 'standby';
  }

  /** Whether the node has failed over, so that it may have writes for the backup although it stands by. */
  get hasRest(): boolean {
    return this.#hasRest;
  }

  view(): BackupView {
    const { chain, uploader, node, settings, clock } = this.#basis;
    const { localNode, restart } = this.#options;
    const { head: last, isRequested } = chain;
    // Remembered, because a record names only the last 16 writers.
    this.#hasWritten ||= last !== undefined && [last.cluster, ...last.predecessors].includes(node.cluster()!);
    const isVolatile = (settings.inMemory || settings.isForOneBoot === true) && settings.lostMajority === 'renew';
    // A standby that has joined a dead cluster must not lose its right to resume.
    const isUnadmitted = restart !== undefined && !localNode.openLog.hasHistory;
    const sinceMs = this.#leaderlessSinceMs;
    return {
      ...{ state: this.#state, last, isRequested, isSilent: this.#isSilent() },
      hasWritten: this.#hasWritten,
      hasDiverged: uploader.hasDiverged,
      leads: node.leaderTerm() !== undefined,
      leaderlessMs: sinceMs === undefined ? 0 : clock.monotonicMs() - sinceMs,
      mayFailOver: isVolatile || isUnadmitted || this.#permits > 0,
    };
  }

  /** Reads the chain, and polls it from then on. Rejects if the node has a disk that does not fit the backup. */
  async open(): Promise<void> {
    const { chain, node, tasks, timing, settings, clock, logger } = this.#basis;
    const { localNode } = this.#options;
    const { archive } = chain;
    const { hasHistory, dataDir } = localNode.openLog;
    if (dataDir !== '') this.#unchecked = new UncheckedDisk(dataDir);
    const late = (): Error => new BackupError('storage', `${archive.url} does not answer`);
    // The probe has a limit of its own: it writes one key three times, and R2 takes one such write a second.
    const probe = async (): Promise<void> =>
      hasHistory ? inTime(clock, 2 * checkMs, archive.probe(), late) : undefined;
    // A disk or a leader has the data. A founder meets the fault again, and does not start.
    await inTime(clock, checkMs, chain.poll(false), late)
      .then(probe)
      .catch((error: BackupError) => {
        if (hasHistory && error.code === 'unsupported') throw error;
        if (hasHistory) logger.warn({}, `starts with the data of its disk, but the backup fails: ${error.message}`);
      });
    if (this.#state === 'reading') this.#state = 'active';
    if (hasHistory && localNode.fate().kind === 'refuse')
      throw new BackupError(
        'foreign',
        `${new ForeignBackupError(archive.url, chain.head!, node.cluster()!).message}, whose data is in ` +
          `${settings.dataDir}; nothing was changed. To start from the backup, move that folder away. To keep its ` +
          `data, give another ${settingName('backup')}`,
      );
    const pollMs = (): number => timing.pollMs;
    void tasks.repeat('handover', pollMs, () => this.#poll());
  }

  /** For an empty standby: resolves with true when it is to resume, and with false when it has joined a cluster or stops. */
  async isToResume(): Promise<boolean> {
    const { node, chain, tasks, timing, clock } = this.#basis;
    const { localNode } = this.#options;
    for (; !tasks.signal.aborted && node.cluster() === undefined; await pause(clock, timing.pollMs / 10)) {
      if (this.#isStopping || localNode.fate().kind !== 'resume') continue;
      this.#silentAfter = chain.head!.hash;
      return true;
    }
    this.#enter('active');
    return false;
  }

  /** See `startFromBackup`. A standby that fails begins again, because its state machine may have a part of the backup. */
  async found(cluster: string): Promise<boolean> {
    const { group, tasks, timing, clock, logger } = this.#basis;
    this.#state = 'claiming';
    try {
      return await group.replaceState(() => startFromBackup(this.#basis, cluster, this.#silentAfter));
    } catch (error) {
      if (!this.#options.restart || !(error instanceof BackupError) || tasks.signal.aborted) throw error;
      if (error.code !== 'foreign') {
        logger.error({}, `cannot resume, and tries again: ${error.message}`);
        await pause(clock, timing.takeoverMs, tasks.signal);
      }
      this.#options.onRestart({ silentAfter: undefined, isSaved: true });
      throw error;
    }
  }

  /** Call it when Raft runs. */
  start(): void {
    const { group, tasks, clock } = this.#basis;
    const led = (): void => {
      this.#leaderlessSinceMs = group.hasLeader ? undefined : (this.#leaderlessSinceMs ?? clock.monotonicMs());
      this.#polledAllMs = Number.NEGATIVE_INFINITY;
      if (group.log.isLeader) tasks.wake('handover');
    };
    group.log.onLeaderChange(led);
    this.#isRunning = true;
    this.#enter('active');
    led();
  }

  /** Resolves when the only voter has compared its disk with the backup, so that it never serves an outdated one. Waits `checkMs` at most. */
  async compared(): Promise<void> {
    const { group, chain, uploader, tasks, clock } = this.#basis;
    const endMs = clock.monotonicMs() + checkMs;
    const isOpen = (): boolean => uploader.head?.term !== group.log.leaderTerm && tasks.errors.size === 0;
    const mayWait = (): boolean => chain.head !== undefined && clock.monotonicMs() < endMs && !tasks.signal.aborted;
    const isAlone = (): boolean => group.log.status().confState.voters.length <= 1;
    while (!this.standByIfReplaced() && isAlone() && isOpen() && mayWait()) await pause(clock, stepMs);
    // If the storage answers, the leader of several voters compares for them all.
    if (!this.standsBy && !uploader.head && (isAlone() || !chain.head)) await this.#unchecked?.mark();
  }

  /** Needs no further answer of the storage, so any task may call it that has read a record. Returns whether the node stands by. */
  standByIfReplaced(): boolean {
    if (this.#isRunning && this.#options.localNode.fate().kind === 'stand-by')
      this.#retire(giveWay(this.#basis, this.#handover));
    return this.standsBy;
  }

  /** An operator gives the lost voters up. Resolves when the node has failed over. Rejects with a `DcacheError`. */
  async permitFailover(): Promise<void> {
    const { group, chain, tasks, timing, clock } = this.#basis;
    const refuse = (why: string): Error => new DcacheError('precondition-failed', `${why}; nothing was done`);
    const endMs = clock.monotonicMs() + electionMs + checkMs + 3 * timing.takeoverMs;
    this.#permits++;
    try {
      for (; !this.standsBy; await pause(clock, stepMs)) {
        if (group.hasLeader) throw refuse('the cluster has a leader, so it has not lost its majority');
        if (clock.monotonicMs() > endMs || tasks.signal.aborted)
          throw refuse(tasks.errors.get('handover')?.message ?? `a leader still writes to ${chain.archive.url}`);
      }
      if (!this.#hasRest) throw refuse('another cluster has taken over the backup');
    } finally {
      this.#permits--;
    }
  }

  /** A node that is about to stop must not take the backup. Never rejects. */
  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#call.end();
  }

  /** The disk wins, because it has acknowledged later writes, and has usually just outrun a failed storage. */
  #endDoubt(unproven: Head | undefined): void {
    const { hooks, logger } = this.#basis;
    if (!this.#unchecked?.clear() || !unproven) return;
    logger.warn(
      {},
      `this disk has run too long without its backup to be compared with it, and replaces its state; if the disk is a copy or has lost its end, backup-restore --at ${formatTime(unproven.timeMs)} has the missing writes`,
    );
    hooks.onWritesLost?.();
  }

  async #poll(): Promise<void> {
    const { group, chain, uploader, lease, node, tasks, timing, clock } = this.#basis;
    if (this.#state === 'claiming') return;
    const leads = this.#isRunning && node.leaderTerm() !== undefined;
    const isCalm = this.#hasWritten && group.hasLeader && !this.standsBy && !this.#handover.isSealed;
    // The leader polls for its followers.
    if (isCalm && !leads) {
      lease.forget();
      return this.#call.end();
    }
    const pollsAll = !isCalm || lease.isNeeded || clock.monotonicMs() - this.#polledAllMs >= timing.idlePollMs;
    if (pollsAll) this.#polledAllMs = clock.monotonicMs();
    try {
      await Promise.all([chain.poll(pollsAll), leads && pollsAll && this.#hasWritten && lease.poll()]);
      // The upload compares a record of another node with the history of this one.
      if (leads && (chain.missing || chain.head !== uploader.head) && !tasks.errors.has('upload')) tasks.wake('upload');
      if (!tasks.signal.aborted) await this.#carryOut(this.#options.localNode.decide(), leads);
    } catch (error) {
      this.#call.reset();
      const isReplaced = this.standByIfReplaced() && error instanceof ForeignBackupError;
      // The start reports its own errors.
      if (!isReplaced && (this.#isRunning || this.standsBy)) throw error;
    }
  }

  async #carryOut({ kind }: Fate, leads: boolean): Promise<void> {
    const { uploader, lease } = this.#basis;
    const handover = this.#handover;
    if (kind === 'stand-by') return void this.standByIfReplaced();
    if (kind === 'hand-over') return leads ? handover.release() : undefined;
    if (kind === 'go-on' || kind === 'refuse') {
      if (leads && handover.isSealed) await handover.reopen();
      if (leads && lease.hasEnded) await lease.regain(() => uploader.upload({ isForced: true }));
      return this.#call.end();
    }
    if (this.#isStopping) return;
    if (kind === 'call') return this.#callWriter();
    if (kind === 'fail-over') {
      this.#hasRest = true;
      this.#retire(giveUp(this.#basis, this.#options.localNode.openLog.storage).then(() => false));
    } else if (this.#retired) await this.#restart(kind === 'resume');
  }

  async #callWriter(): Promise<void> {
    const { chain, uploader, machine } = this.#basis;
    if (this.standsBy && !this.#hasRest && !chain.head)
      throw new BackupError(
        'not-found',
        `${chain.archive.url} is empty, so this standby cannot resume; bring its objects back, or restart the node to begin without data`,
      );
    await this.#call.repeat();
    // Another survivor may fail over first, with less of the log.
    const isAhead = machine.revision > (chain.head?.position.revision ?? 0);
    if (!this.standsBy && isAhead && this.#call.silentMs === 0) await uploader.upload();
  }

  async #restart(resumes: boolean): Promise<void> {
    const { chain, uploader, lease, hooks, node, tasks } = this.#basis;
    let silentAfter = resumes ? chain.head?.hash : undefined;
    // If the objects were deleted meanwhile, this log may be the last copy.
    const isSaved = (await this.#retired!) && !chain.missing;
    const mayUpload = resumes && (chain.head?.cluster ?? node.cluster()) === node.cluster();
    if (this.#hasRest && mayUpload && (await lease.showLife(uploader.upload({ isFailover: true }))))
      silentAfter = uploader.head!.hash;
    if (this.#hasRest && !mayUpload) hooks.onWritesLost?.();
    await this.#call.end();
    if (this.#isStopping) return;
    tasks.stop();
    this.#options.onRestart({ silentAfter, isSaved });
  }

  #retire(retired: Promise<boolean>): void {
    this.#retired = retired.catch((err: unknown) => {
      this.#basis.logger.error({ err }, 'the log of the replaced cluster did not stop in order');
      return false;
    });
    this.#enter('standby');
    if (!this.#hasRest) this.#basis.tasks.wake('handover');
  }

  #enter(state: 'active' | 'standby'): void {
    this.#state = state;
    this.#silentAfter = undefined;
    this.#options.localNode.announce('the state of the backup');
  }

  #isSilent(): boolean {
    const { chain, group, timing } = this.#basis;
    const { head } = chain;
    if (head && head.hash === this.#silentAfter) return true;
    const hasData = this.standsBy ? this.#hasRest : group.isMember;
    // An idle writer of version 0.4.0 answers no call, so only an operator can know that it is gone. Nothing resumes from an empty place.
    const canTell = head
      ? head.takeoverMs !== undefined || head.isReleased || this.#permits > 0 || this.#hasRest
      : hasData;
    // A node that has only just joined lets the survivors go first, because they may have more than the backup.
    const turns = this.standsBy || hasData ? 1 : 2;
    return canTell && this.#call.silentMs >= turns * Math.max(timing.takeoverMs, head?.takeoverMs ?? 0);
  }
}
