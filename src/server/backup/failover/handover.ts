import { assert } from '#base';
import { CommandType, DcacheError } from '#protocol/commands';
import type { BackupContext } from '../backup-context.ts';

type Context = Pick<
  BackupContext,
  'replica' | 'node' | 'chain' | 'uploader' | 'lease' | 'changes' | 'timing' | 'clock' | 'logger'
>;

/** After a release, the cluster accepts writes again if no successor appears within this many failover timeouts. */
const abandonAfterTimeouts = 3;

/**
 * Runs the old writer's side of a handover (docs/design/failover.md#handover). The seal that stops writes is a log
 * entry, so it also binds a new leader. The states are:
 *
 * 1. Open: the cluster accepts writes, until `release` is called.
 * 2. Sealing: this leader has proposed the seal and rejects requests. Earlier writes are still acknowledged.
 * 3. Sealed: the seal is applied, so the state has all acknowledged writes. The remainder is being uploaded.
 * 4. Released: a successor may claim the backup at any time. Unless one has, `reopen` returns to the first state.
 */
export class Handover {
  readonly #context: Context;
  #isSealApplied = false;
  /** The term in which this leader has proposed a seal. No write may follow it. */
  #sealingTerm: number | undefined;
  #releasedAtMs: number | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether requests are rejected. This is true in every state except Open, including Sealing. */
  get isSealed(): boolean {
    return (
      this.#isSealApplied || (this.#sealingTerm !== undefined && this.#sealingTerm === this.#context.node.leaderTerm())
    );
  }

  /** Updates the state whenever a log entry that seals or unseals the cluster is applied. */
  onSealApplied(isSealed: boolean): void {
    this.#isSealApplied = isSealed;
    this.#releasedAtMs = undefined;
    this.#context.changes.notify();
  }

  /** Seals the log and releases the backup. Call this on the leader whenever a poll finds a handover request. */
  async release(): Promise<void> {
    const { chain, uploader, lease, timing, clock, logger } = this.#context;
    const { requester } = chain;
    if (!this.isSealed)
      logger.warn({ requester }, `cluster ${requester} requests a handover; this cluster no longer accepts writes`);
    // From now on, only the object store can renew the lease. Otherwise, a leader that lost access to the object store
    // would never notice its successor, and would serve stale reads forever.
    lease.expectProbe();
    // Withdraw an abandoned request. If the requester is still running, it will ask again.
    const isAbandoned =
      this.#releasedAtMs !== undefined &&
      clock.monotonicMs() - this.#releasedAtMs > abandonAfterTimeouts * timing.takeoverMs;
    if (isAbandoned) return chain.archive.withdrawRequest();
    const upload = (): Promise<boolean> => {
      assert(this.#isSealApplied, 'the seal must be applied before the backup is released');
      return uploader.upload({ isReleased: true });
    };
    await lease.withHeartbeats(this.seal().then(upload));
    this.#releasedAtMs ??= clock.monotonicMs();
  }

  /** Stops accepting writes. Resolves when all writes that this leader has accepted are applied. */
  async seal(): Promise<void> {
    if (this.#isSealApplied) return;
    this.#sealingTerm = this.#context.node.leaderTerm();
    // Wake any write that is waiting for the lease, because it would delay the seal.
    this.#context.changes.notify();
    await this.#appendSeal({ isSealed: true });
  }

  /**
   * Resumes accepting writes. It first appends a backup record, which proves that no successor has claimed the backup
   * and forces any later successor to request a new handover. If no record is appended, the cluster stays sealed.
   */
  async reopen(): Promise<void> {
    const { uploader, changes, logger } = this.#context;
    if (!(await uploader.upload({ isForced: true }))) return;
    await this.#appendSeal({ isSealed: false });
    this.#sealingTerm = undefined;
    this.#releasedAtMs = undefined;
    changes.notify();
    logger.warn({}, 'no other cluster has taken over the backup; accepting writes again');
  }

  async #appendSeal({ isSealed }: { readonly isSealed: boolean }): Promise<void> {
    const { log, writes } = this.#context.replica;
    // Give up when leadership changes. Unlike a client, a failover must not keep waiting for the outcome.
    let stopWatching = (): void => {};
    const termEnded = new Promise((_, reject) => {
      stopWatching = log.onLeaderChange(() =>
        reject(new DcacheError('not-leader', 'the leader changed while sealing the cluster for a handover')),
      );
    });
    const appended = writes.writeBatcher.append({ type: CommandType.seal, isSealed });
    await Promise.race([appended, termEnded]).finally(stopWatching);
  }
}
