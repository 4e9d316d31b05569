import { assert } from '@dcache/base';
import { CommandType, DcacheError } from '@dcache/protocol/commands';
import type { BackupContext } from '../backup-context.js';

type Context = Pick<
  BackupContext,
  'group' | 'node' | 'chain' | 'uploader' | 'lease' | 'changes' | 'timing' | 'clock' | 'logger'
>;

/**
 * A cluster that has released the backup takes writes again if its successor has not come after this many times
 * `takeoverMs`.
 */
const abandonedAfter = 3;

/**
 * The steps of the old writer in a handover (docs/design/failover.md#handover). The seal is an entry of the log, so that a new leader takes no
 * writes either.
 *
 *   open      takes writes. `release` leads to
 *   sealing   this leader has proposed the seal, and refuses writes. Earlier ones are still acknowledged
 *   sealed    the seal is applied, so the state has all acknowledged writes. The upload of the rest leads to
 *   released  a successor may claim the backup at any moment. `reopen` leads back to open, unless one has
 */
export class Handover {
  readonly #context: Context;
  #hasSeal = false;
  /** The term in which this leader has proposed a seal. No write may follow it. */
  #sealingTerm: number | undefined;
  #releasedMs: number | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  get isSealed(): boolean {
    return this.#hasSeal || (this.#sealingTerm !== undefined && this.#sealingTerm === this.#context.node.leaderTerm());
  }

  /** Call it for each applied seal. */
  sealed(isSealed: boolean): void {
    this.#hasSeal = isSealed;
    this.#releasedMs = undefined;
  }

  /** Call it on the leader at each poll that finds a request. */
  async release(): Promise<void> {
    const { chain, uploader, lease, timing, clock, logger } = this.#context;
    const { requester } = chain;
    if (!this.isSealed)
      logger.warn({ requester }, `cluster ${requester} requests a handover, so this cluster stops taking writes`);
    // Otherwise this cluster would serve stale reads for ever if it lost the object store now.
    lease.expectProbe();
    // The next poll finds no request, unless its instance still runs and asks again.
    if (this.#releasedMs !== undefined && clock.monotonicMs() - this.#releasedMs > abandonedAfter * timing.takeoverMs)
      return chain.archive.withdrawRequest();
    const upload = (): Promise<boolean> => {
      assert(this.#hasSeal, 'a backup is released only after the seal is applied');
      return uploader.upload({ isReleased: true });
    };
    await lease.withHeartbeats(this.seal().then(upload));
    this.#releasedMs ??= clock.monotonicMs();
  }

  /** Resolves when all writes that this leader has accepted are applied. */
  async seal(): Promise<void> {
    if (this.#hasSeal) return;
    this.#sealingTerm = this.#context.node.leaderTerm();
    // Ends the wait of a write for the lease, which would delay the seal.
    this.#context.changes.notify();
    await this.#append(true);
  }

  /** The record comes first: if it gets in, no successor has come, and a later one must ask again. */
  async reopen(): Promise<void> {
    const { uploader, logger } = this.#context;
    if (!(await uploader.upload({ isForced: true }))) return;
    await this.#append(false);
    this.#sealingTerm = undefined;
    this.#releasedMs = undefined;
    logger.warn({}, 'no other cluster has taken over the backup, so this cluster takes writes again');
  }

  async #append(isSealed: boolean): Promise<void> {
    const { log, groupCommit } = this.#context.group;
    // Unlike a client, a failover must not wait for the outcome after the end of this leadership.
    let stopWatching = (): void => {};
    const termEnded = new Promise((_, reject) => {
      stopWatching = log.onLeaderChange(() =>
        reject(new DcacheError('not-leader', 'the leader has changed during the seal')),
      );
    });
    await Promise.race([groupCommit.append({ type: CommandType.seal, isSealed }), termEnded]).finally(stopWatching);
  }
}
