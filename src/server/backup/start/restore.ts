import {
  BackupError,
  type ClaimOptions,
  claim,
  claimAfter,
  firstPosition,
  formatTime,
  type Head,
  isFull,
  prune,
  type RecordDraft,
  Replay,
  rewindPrefix,
  skippedRevisions,
} from '#backup';
import { settingName } from '#base';
import type { BackupContext } from '../backup-context.ts';
import { hasNetwork } from '../lease/writer-hosts.ts';
import type { Verdict } from '../policy/failover-state.ts';
import { handoverWarning, missingVolumeWarning } from './start-advice.ts';

type Context = Pick<
  BackupContext,
  'machine' | 'hosts' | 'keyChange' | 'node' | 'chain' | 'lease' | 'hooks' | 'settings' | 'timing' | 'clock' | 'logger'
>;

/** Interval between progress messages. */
const progressIntervalMs = 2_000;
/**
 * How far log time may be ahead of the bootstrapping node's clock. Log time runs at half speed while it is ahead, so
 * the gap closes within twice this time.
 */
const maxAheadMs = 60_000;

/**
 * Restores the backup's latest state on the node that bootstraps `cluster`, and claims the backup, which makes that
 * cluster its only writer. Returns false if the backup was empty. Rejects if the backup cannot be read, so that a
 * cluster never starts empty by mistake.
 *
 * A standby passes its `verdict`, the reason why it may replace the previous writer. If another instance claimed the
 * backup first, the function rejects with the code `foreign`.
 */
export async function startFromBackup(context: Context, cluster: string, verdict?: Verdict): Promise<boolean> {
  const { chain, machine, hooks, timing, clock, logger } = context;
  const { archive } = chain;
  const { url } = archive;
  let replay = createReplay(context);
  const overtakenError = (): Error => new BackupError('foreign', `another instance has written to the backup ${url}`);
  let hasRequestedHandover = false;
  let hasWarnedAboutVolume = false;
  // Whether the latest attempt to claim the backup has reset log time, because the backup is too far ahead of this
  // node's clock. See `setTimeBack`.
  let didSetTimeBack = false;
  const options: ClaimOptions = {
    cluster,
    clock,
    takeoverMs: timing.takeoverMs,
    // Restores the records up to the latest. The claim calls this again whenever there may be new ones.
    follow: async () => {
      // Start over after the time was set back, because the state no longer matches any record.
      if (didSetTimeBack) replay = createReplay(context);
      await replay.run();
      // With the verdict `unreachable`, this standby claims the backup because it failed to join the writer. Abandon
      // the claim if joining may now work: the writer has changed, or its latest record shows that instances can reach
      // each other. Ignore the latter once a handover was requested, because the writer may already have stopped.
      const isJoinable = !hasRequestedHandover && replay.head !== undefined && hasNetwork(replay.head);
      if (verdict?.kind === 'unreachable' && (replay.head?.cluster !== verdict.writer || isJoinable))
        throw overtakenError();
      if (replay.head || !context.settings.backupRequired) return replay.head;
      throw new BackupError(
        'not-found',
        `no backup found at ${url}; check the URL, or start once without ${settingName('backup-required')}`,
      );
    },
    onWait: (writer) => {
      if (!hasRequestedHandover)
        logger.warn({ writer }, handoverWarning(url, replay.head!, hooks.usesDiscovery ?? false));
      hasRequestedHandover = true;
    },
    mayReplace: (head) => {
      if (!context.hosts.lacksVolumeOf(head)) return true;
      if (!hasWarnedAboutVolume) logger.warn({}, missingVolumeWarning(url, head));
      hasWarnedAboutVolume = true;
      return false;
    },
    begin: async (head) => {
      didSetTimeBack = (head?.timeMs ?? 0) > clock.wallMs() + maxAheadMs;
      if (didSetTimeBack) await setTimeBack(context, head!);
      return buildFirstRecord(context, cluster, head, didSetTimeBack);
    },
  };
  const tryClaim = (): Promise<Head | undefined> =>
    verdict?.kind === 'vacant' ? claimAfter(archive, verdict.after, options) : claim(archive, options);
  const claimRecord = await retryAfterPruningIfFull(context, tryClaim).catch((error) => {
    if (!(error instanceof BackupError)) throw error;
    throw new BackupError(error.code, `cannot start from the backup: ${error.message}`, { cause: error });
  });
  if (!claimRecord) throw overtakenError();
  // Other standbys may have requested a handover too, but will now join this cluster. Overwrite their request, which
  // would otherwise make this cluster stop accepting writes and release the backup.
  if (verdict?.kind === 'unreachable') await archive.requestHandover(cluster).catch(() => {});
  chain.head = claimRecord;
  chain.missingObject = undefined;
  const { head } = replay;
  if (!head) {
    logger.warn(
      {},
      `this cluster begins a new backup in ${url}, which is empty; if you expected data there, check the URL and the mount`,
    );
    return false;
  }
  machine.continueAfter(claimRecord.position.revision);
  machine.buffer.restart(claimRecord.position);
  expectStandbys(context, head, hasRequestedHandover);
  reportRestore(context, head);
  return true;
}

/** Prepares for nodes of the previous writer that may still be running. `head` is that writer's last record. */
function expectStandbys({ lease, keyChange }: Context, head: Head, hasRequestedHandover: boolean): void {
  // After a handover, the previous writer's nodes keep running as standbys, and will probe this cluster.
  if (hasRequestedHandover && head.isReleased) lease.expectProbe();
  // They may also be running if the writer never released the backup, or if a rewind replaced it. Delay a change of the
  // encryption key, because those nodes may not have the new key.
  const mayHaveStandbys = hasRequestedHandover || !head.isReleased || head.cluster.startsWith(rewindPrefix);
  if (mayHaveStandbys) keyChange.expectStandby();
}

/** Logs the restored state, and notifies the application if writes may have been lost. */
function reportRestore({ chain, machine, hooks, logger }: Context, head: Head): void {
  const { url } = chain.archive;
  const message = `restored the state of ${formatTime(head.timeMs)} from ${url}`;
  const fields = { entries: machine.keyCount, writer: head.cluster };
  if (head.isReleased) logger.info(fields, message);
  else {
    logger.warn(fields, `${message}; its writer did not shut down cleanly, so any later writes are lost`);
    hooks.onWritesLost?.();
  }
}

function createReplay({ chain, machine, clock, logger }: Context): Replay {
  let lastLogAtMs = clock.monotonicMs();
  return new Replay(chain.archive, machine, {
    onDamage: (error) => logger.warn({}, `${error.message}; trying an earlier snapshot`),
    onProgress: (text, fraction) => {
      if (clock.monotonicMs() - lastLogAtMs < progressIntervalMs) return;
      lastLogAtMs = clock.monotonicMs();
      logger.info({ percent: Math.floor(100 * fraction) }, `restoring the backup: ${text}`);
    },
  });
}

/**
 * Builds the record with which `cluster` claims the backup. If the backup is empty or the time was set back, this also
 * uploads a snapshot.
 */
async function buildFirstRecord(
  { chain, machine, node, timing, clock }: Context,
  cluster: string,
  head: Head | undefined,
  setsTimeBack: boolean,
): Promise<RecordDraft> {
  // After a crash, skip the revisions that the previous writer may have assigned to lost writes.
  const revision = machine.revision + (!head || head.isReleased ? 0 : skippedRevisions);
  const position = { ...firstPosition(machine), revision };
  const record = {
    cluster,
    // The new cluster has not elected a leader yet.
    term: 0,
    takeoverMs: timing.takeoverMs,
    timeMs: Math.floor(clock.wallMs()),
    position,
    setsTimeBack,
    addresses: node.addresses(cluster),
    hosts: node.hosts(),
  };
  if (head && !setsTimeBack) return record;
  const view = machine.snapshot();
  return {
    ...record,
    snapshot: await chain.archive.upload(view.chunks(), record.timeMs, head).finally(() => view.close()),
  };
}

/**
 * Resets log time to this node's clock (docs/design/backup.md). Log time never decreases within a cluster, so one
 * instance with a fast clock would otherwise pass its time to all successors. Keys that the fast clock has already
 * expired stay deleted.
 */
async function setTimeBack({ chain, machine, clock, logger }: Context, head: Head): Promise<void> {
  const nowMs = Math.floor(clock.wallMs());
  // If this clock predates the whole backup, it is probably wrong. In that case, keep the expiry times unchanged, or
  // the next instance would expire all keys.
  const isClockPlausible = (await chain.archive.checkpoints()).some(({ timeMs }) => timeMs <= nowMs);
  machine.setTimeBack(Math.min(nowMs, machine.stampMs), isClockPlausible);
  logger.warn(
    {},
    `the backup ends at ${formatTime(head.timeMs)}, but this machine's time is ${formatTime(nowMs)}, so one ` +
      "clock is wrong; continuing with this machine's clock",
  );
}

/**
 * Runs a claim. If the backup's volume is full, deletes old objects and retries once, because there may be no leader
 * left to delete them.
 */
async function retryAfterPruningIfFull<Result>(
  { chain, settings, clock }: Context,
  run: () => Promise<Result>,
): Promise<Result> {
  try {
    return await run();
  } catch (error) {
    if (!chain.head || !isFull(error)) throw error;
    const retention = { retentionMs: settings.backupRetentionMs, nowMs: clock.wallMs(), uptimeMs: 0, isFull: true };
    const deletedCount = await prune(chain.archive, chain.head, retention).catch(() => 0);
    if (deletedCount === 0) throw error;
    return run();
  }
}
