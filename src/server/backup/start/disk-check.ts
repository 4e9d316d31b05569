import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { BackupError, formatTime, type Head } from '#backup';
import { inTime } from '#base';
import { nodeFileSystem, replaceFile } from '#raft';
import type { BackupContext } from '../backup-context.ts';

/** How long a node that can start without the object store waits for it, in milliseconds. */
export const startupCheckTimeoutMs = 3_000;
/** The file in the data directory that records that the comparison with the backup was skipped. */
const markerName = 'backup-unchecked';

type Context = Omit<BackupContext, 'settings' | 'timing' | 'machine' | 'node' | 'lease'>;

/**
 * Compares the data directory with the backup at startup, because the directory may be an old copy or have been
 * truncated.
 *
 * If the object store is down, the node starts serving without this check. A later snapshot of the log may drop the
 * entries that would reveal a difference. A marker file therefore records, across restarts, that the check was skipped.
 */
export class DiskCheck {
  readonly #context: Context;
  /** Resolves once the marker file has been written. Undefined if there is no marker. */
  #markerWrite: Promise<void> | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Reads the backup at startup. Rejects only if its encryption key is unknown, or if a node with data could never
   * use the backup.
   */
  async readBackup(): Promise<void> {
    const { chain, localNode, clock, logger } = this.#context;
    const { hasHistory, dataDir } = localNode.openLog;
    if (dataDir !== '' && existsSync(join(dataDir, markerName))) this.#markerWrite = Promise.resolve();
    const timeoutError = (): Error => new BackupError('storage', `${chain.archive.url} is not responding`);
    try {
      await inTime(clock, startupCheckTimeoutMs, chain.poll(/* checksNext */ false), timeoutError);
      // `probe` tests conditional writes. It gets a longer timeout, because it writes one key three times, and
      // Cloudflare R2 allows one such write per second.
      if (hasHistory) await inTime(clock, 2 * startupCheckTimeoutMs, chain.archive.probe(), timeoutError);
    } catch (error) {
      const { code, message } = error as BackupError;
      if (code === 'unknown-key') throw error;
      // An empty node either gets its data from a leader, or hits the same error again when it restores.
      if (!hasHistory) return;
      if (code === 'unsupported') throw error;
      logger.warn({}, `starting from local data, but the backup fails: ${message}`);
    }
  }

  /**
   * On a sole voter, waits up to `startupCheckTimeoutMs` for the first upload, which compares the disk with the backup.
   * Writes the marker file if the node has to start without a comparison.
   */
  async awaitComparison(isStandby: () => boolean): Promise<void> {
    const { replica, localNode, chain, uploader, tasks, changes } = this.#context;
    const { dataDir } = localNode.openLog;
    const isSoleVoter = (): boolean => replica.log.status().confState.voters.every((id) => id === replica.log.id);
    const isComparisonPending = (): boolean =>
      chain.head !== undefined && uploader.head?.term !== replica.log.leaderTerm && tasks.errors.size === 0;
    await changes.until(
      () => isStandby() || !isSoleVoter() || !isComparisonPending() || tasks.signal.aborted,
      startupCheckTimeoutMs,
    );
    // In a cluster with several voters, the leader compares on behalf of all, if the object store is reachable.
    const isLeftToLeader = chain.head !== undefined && !isSoleVoter();
    const isCompared = uploader.head !== undefined;
    const isInMemory = dataDir === '';
    if (isInMemory || isStandby() || isCompared || isLeftToLeader) return;
    // Ignore errors, because a node must be able to start on a full disk.
    this.#markerWrite ??= replaceFile(nodeFileSystem, dataDir, markerName, new Uint8Array()).catch(() => {});
    await this.#markerWrite;
  }

  /**
   * Removes the marker after a comparison. Does nothing if there is no marker.
   *
   * `unverifiedHead` is set if the last record was too old to compare with the local data. The local data then takes
   * precedence, because the usual cause is that the node kept running during an object store outage. Writes may still
   * have been lost, so this logs a warning and calls `onWritesLost`.
   */
  onCompared(unverifiedHead: Head | undefined): void {
    const { localNode, hooks, logger } = this.#context;
    if (!this.#markerWrite) return;
    // Ignore errors. A leftover marker causes at most a false alarm.
    this.#markerWrite.then(() => rm(join(localNode.openLog.dataDir, markerName))).catch(() => {});
    this.#markerWrite = undefined;
    if (!unverifiedHead) return;
    logger.warn(
      {},
      "the local data is too far ahead of the backup to be compared with it, and will replace the backup's state; if " +
        'the local data is a copy or was truncated, recover the missing writes with backup-restore --at ' +
        formatTime(unverifiedHead.timeMs),
    );
    hooks.onWritesLost?.();
  }
}
