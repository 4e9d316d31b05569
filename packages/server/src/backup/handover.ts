import type { Archive } from '@dcache/backup';
import type { Clock, Logger } from '@dcache/base';
import { type Command, CommandType, DcacheError } from '@dcache/protocol/commands';
import { ownHead, type Uploader, type UploadingNode } from './uploader.js';

export interface HandoverParts {
  readonly archive: Archive;
  readonly uploader: Uploader;
  readonly node: Pick<UploadingNode, 'cluster' | 'leaderTerm' | 'catchUp'>;
  /** Appends a command to the log of this leader. */
  readonly append: (command: Command) => Promise<unknown>;
  readonly takeoverMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A cluster that has given way takes writes again if its successor has not come after this many times `takeoverMs`. */
const resumeAfter = 3;

/**
 * The part of the old writer in a handover (ADR 157): it seals the log, uploads the rest and releases the backup. The seal is an entry of
 * the log, so that a new leader takes no writes either.
 */
export class Handover {
  readonly #parts: HandoverParts;
  #hasSeal = false;
  /** The term in which this leader has proposed a seal. No write may follow it. */
  #sealingTerm: number | undefined;
  #releasedMs: number | undefined;

  constructor(parts: HandoverParts) {
    this.#parts = parts;
  }

  get isSealed(): boolean {
    return this.#hasSeal || (this.#sealingTerm !== undefined && this.#sealingTerm === this.#parts.node.leaderTerm());
  }

  /** Call it for each applied seal. */
  sealed(isSealed: boolean): void {
    this.#hasSeal = isSealed;
    this.#releasedMs = undefined;
  }

  /** Throws a `DcacheError` for a command that may not enter the log now. */
  check({ type }: Command): void {
    if (this.isSealed && type !== CommandType.seal)
      throw new DcacheError('not-ready', 'this cluster hands its data over to a new one, and takes no more writes');
  }

  /** Call it periodically. Rejects with a `ForeignBackupError` when the successor has come. */
  async look(): Promise<void> {
    const { archive, uploader, node, takeoverMs, clock, logger } = this.#parts;
    const cluster = node.cluster();
    const isLeader = node.leaderTerm() !== undefined;
    const requester = isLeader ? await archive.requester() : undefined;
    const isAsked = requester !== undefined && requester !== cluster;
    if (!isAsked && !this.isSealed) return;
    if (!ownHead(archive, await archive.head(), cluster) && !this.isSealed) return;
    if (!isLeader) return;
    if (!this.isSealed)
      logger.warn({ requester }, `cluster ${requester} asks for the backup, so this cluster stops taking writes`);
    const isAbandoned = clock.monotonicMs() - (this.#releasedMs ?? Number.POSITIVE_INFINITY) > resumeAfter * takeoverMs;
    uploader.forgetHead();
    if (!isAsked || isAbandoned) return this.#resume();
    await this.seal();
    await uploader.upload({ isReleased: true });
    this.#releasedMs ??= clock.monotonicMs();
  }

  /** Resolves when all writes that this leader has accepted are applied. */
  async seal(): Promise<void> {
    if (this.#hasSeal) return;
    this.#sealingTerm = this.#parts.node.leaderTerm();
    await this.#append(true);
  }

  /** The record comes first: if it gets in, no successor has come, and a later one must ask again. */
  async #resume(): Promise<void> {
    const { archive, uploader, logger } = this.#parts;
    await archive.withdrawRequest();
    if (!(await uploader.upload({ isForced: true }))) return;
    await this.#append(false);
    this.#sealingTerm = undefined;
    this.#releasedMs = undefined;
    logger.warn({}, 'no other cluster has taken over the backup, so this cluster takes writes again');
  }

  async #append(isSealed: boolean): Promise<void> {
    try {
      await this.#parts.append({ type: CommandType.seal, isSealed });
    } catch (error) {
      // A member of version 0.3.0 cannot read a seal. Then only this leader refuses writes, after those that it has accepted.
      if (!(error instanceof DcacheError && error.code === 'unsupported')) throw error;
      await this.#parts.node.catchUp();
    }
  }
}
