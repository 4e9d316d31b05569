import {
  type Addition,
  BackupError,
  type Claim,
  claim,
  claimAfter,
  firstPosition,
  formatTime,
  type Head,
  isFull,
  prune,
  Replay,
  rewindPrefix,
  skippedRevisions,
} from '@dcache/backup';
import { settingName } from '@dcache/base';
import type { BackupContext } from '../backup-context.js';
import { hasNetwork } from '../lease/writer-hosts.js';
import type { Verdict } from '../policy/failover-state.js';
import { handoverWarning, missingVolumeWarning } from './start-advice.js';

type Context = Pick<
  BackupContext,
  'machine' | 'hosts' | 'keyChange' | 'node' | 'chain' | 'lease' | 'hooks' | 'settings' | 'timing' | 'clock' | 'logger'
>;

/** Interval of the progress in the log, in milliseconds. */
const progressMs = 2_000;
/**
 * Log time may be this far ahead of a founder's clock, in milliseconds. It runs at half speed then, so they meet in
 * twice that time.
 */
const maxAheadMs = 60_000;

/**
 * For the node that bootstraps `cluster`: restores the latest state of the backup, and makes the cluster the writer.
 * Returns false if the backup was empty. Rejects if it cannot tell, so that a cluster never begins empty by mistake. A
 * standby gives its verdict, and gets the code `foreign` if another instance was first.
 */
export async function startFromBackup(context: Context, cluster: string, verdict?: Verdict): Promise<boolean> {
  const { chain, machine, lease, hooks, timing, clock, logger } = context;
  const { archive } = chain;
  const { url } = archive;
  let replay = replayOf(context);
  const overtaken = (): Error => new BackupError('foreign', `another instance has continued the backup ${url}`);
  let hasWaited = false;
  let waitsForVolume = false;
  let setsTimeBack = false;
  const options: Claim = {
    cluster,
    clock,
    takeoverMs: timing.takeoverMs,
    follow: async () => {
      // The state is no longer that of a record, so no further record fits it.
      if (setsTimeBack) replay = replayOf(context);
      await replay.run();
      // The new writer may be reachable, or another instance has joined the old writer during the download.
      const isJoinable = !hasWaited && replay.head !== undefined && hasNetwork(replay.head);
      if (verdict?.kind === 'unreachable' && (replay.head?.cluster !== verdict.writer || isJoinable)) throw overtaken();
      if (replay.head || !context.settings.backupRequired) return replay.head;
      throw new BackupError(
        'not-found',
        `no backup found at ${url}; check the URL, or start once without ${settingName('backup-required')}`,
      );
    },
    onWait: (writer) => {
      if (!hasWaited) logger.warn({ writer }, handoverWarning(url, replay.head!, hooks.usesDiscovery ?? false));
      hasWaited = true;
    },
    mayReplace: (head) => {
      if (!context.hosts.lacksVolumeOf(head)) return true;
      if (!waitsForVolume) logger.warn({}, missingVolumeWarning(url, head));
      waitsForVolume = true;
      return false;
    },
    begin: async (head) => {
      setsTimeBack = (head?.timeMs ?? 0) > clock.wallMs() + maxAheadMs;
      if (setsTimeBack) await setTimeBack(context, head!);
      return firstRecord(context, cluster, head, setsTimeBack);
    },
  };
  const claiming = (): Promise<Head | undefined> =>
    verdict?.kind === 'vacant' ? claimAfter(archive, verdict.after, options) : claim(archive, options);
  const own = await withRoom(context, claiming).catch((error) => {
    if (!(error instanceof BackupError)) throw error;
    throw new BackupError(error.code, `cannot start from the backup: ${error.message}`, { cause: error });
  });
  if (!own) throw overtaken();
  // Instances that have asked at the same time will join this one, so their requests must not seal it.
  if (verdict?.kind === 'unreachable') await archive.request(cluster).catch(() => {});
  chain.head = own;
  chain.missing = undefined;
  const { head } = replay;
  if (!head) {
    logger.warn(
      {},
      `begins a new backup in ${url}, which is empty; if it should have data, check its name and its mount`,
    );
    return false;
  }
  machine.continueAfter(own.position.revision);
  machine.buffer.restart(own.position);
  if (hasWaited && head.isReleased) lease.expectProbe();
  if (hasWaited || !head.isReleased || head.cluster.startsWith(rewindPrefix)) context.keyChange.expectStandby();
  const restored = `restored the state of ${formatTime(head.timeMs)} from ${url}`;
  const fields = { entries: machine.keyCount, writer: head.cluster };
  if (head.isReleased) logger.info(fields, restored);
  else {
    logger.warn(fields, `${restored}; its writer did not shut down cleanly, so any later writes are lost`);
    hooks.onWritesLost?.();
  }
  return true;
}

function replayOf({ chain, machine, clock, logger }: Context): Replay {
  let saidMs = clock.monotonicMs();
  return new Replay(chain.archive, machine, {
    onDamage: (error) => logger.warn({}, `${error.message}; the node tries an earlier snapshot`),
    onProgress: (text, share) => {
      if (clock.monotonicMs() - saidMs < progressMs) return;
      saidMs = clock.monotonicMs();
      logger.info({ percent: Math.floor(100 * share) }, `restores the backup: ${text}`);
    },
  });
}

async function firstRecord(
  { chain, machine, node, timing, clock }: Context,
  cluster: string,
  head: Head | undefined,
  setsTimeBack: boolean,
): Promise<Addition> {
  const revision = machine.revision + (!head || head.isReleased ? 0 : skippedRevisions);
  const position = { ...firstPosition(machine), revision };
  const first = {
    cluster,
    term: 0,
    takeoverMs: timing.takeoverMs,
    timeMs: Math.floor(clock.wallMs()),
    position,
    setsTimeBack,
    addresses: node.addresses(cluster),
    hosts: node.hosts(),
  };
  if (head && !setsTimeBack) return first;
  const view = machine.snapshot();
  return {
    ...first,
    snapshot: await chain.archive.upload(view.chunks(), first.timeMs, head).finally(() => view.close()),
  };
}

/**
 * Log time never decreases in a cluster, so one instance with a clock in the future would pass its time on to all
 * successors. A new cluster begins at its own clock instead. This does not bring back the keys that have expired early.
 * (docs/design/backup.md)
 */
async function setTimeBack({ chain, machine, clock, logger }: Context, head: Head): Promise<void> {
  const nowMs = Math.floor(clock.wallMs());
  // A clock that precedes the whole backup is probably the wrong one. Expiry times stay then, or the next instance
  // would expire all keys.
  const isPlausible = (await chain.archive.checkpoints()).some(({ timeMs }) => timeMs <= nowMs);
  machine.setTimeBack(Math.min(nowMs, machine.stampMs), isPlausible);
  logger.warn(
    {},
    `the backup ends at ${formatTime(head.timeMs)}, and this machine has ${formatTime(nowMs)}, ` +
      `so one clock is wrong; the cluster continues with this one`,
  );
}

/** A claim needs room, and no leader may be left to prune a full volume. */
async function withRoom<Result>({ chain, settings, clock }: Context, run: () => Promise<Result>): Promise<Result> {
  try {
    return await run();
  } catch (error) {
    if (!chain.head || !isFull(error)) throw error;
    const retention = { retentionMs: settings.backupRetentionMs, nowMs: clock.wallMs(), ranMs: 0, isFull: true };
    if ((await prune(chain.archive, chain.head, retention).catch(() => 0)) === 0) throw error;
    return run();
  }
}
