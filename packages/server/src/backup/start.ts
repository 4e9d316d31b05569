import {
  type Archive,
  BackupError,
  firstPosition,
  formatTime,
  Replay,
  skippedRevisions,
  takeOver,
} from '@dcache/backup';
import { inTime } from '@dcache/base';
import type { NodeBasis } from '../node-basis.js';
import type { BufferingMachine } from './buffering-machine.js';
import { ForeignBackupError, ownHead } from './uploader.js';

/** Interval of the progress in the log, in milliseconds. */
const progressMs = 2_000;
/** How long a node with data on its disk waits for the storage at its start, in milliseconds. */
const checkMs = 3_000;

type Basis = Pick<NodeBasis, 'settings' | 'clock' | 'logger'>;

/**
 * For the node that founds `cluster`: gives its state machine the latest state of the backup, and makes the cluster the writer. Returns
 * false if the place was empty. Rejects if it cannot tell, so that a cluster never begins empty by mistake.
 */
export async function startFromBackup(
  archive: Archive,
  machine: BufferingMachine,
  cluster: string,
  { settings, clock, logger }: Basis,
): Promise<boolean> {
  const { url } = archive;
  let saidMs = clock.monotonicMs();
  const replay = new Replay(archive, machine, {
    onDamage: (error) => logger.warn({}, `${error.message}; the node tries an earlier snapshot`),
    onProgress: (text, share) => {
      if (clock.monotonicMs() - saidMs < progressMs) return;
      saidMs = clock.monotonicMs();
      logger.info({ percent: Math.floor(100 * share) }, `restores the backup: ${text}`);
    },
  });
  try {
    await takeOver(archive, {
      cluster,
      takeoverMs: settings.backupTakeoverMs,
      follow: () => replay.run().then(() => replay.head),
      onWait: (writer) => logger.info({ writer }, `asks cluster ${writer} to hand over the backup ${url}`),
      begin: async (head) => {
        const first = { cluster, term: 0, timeMs: clock.wallMs(), position: firstPosition(machine) };
        const revision = machine.revision + (head?.isReleased ? 0 : skippedRevisions);
        if (head) return { ...first, position: { ...first.position, revision } };
        const view = machine.snapshot();
        return { ...first, snapshot: await archive.upload(view.chunks(), first.timeMs).finally(() => view.close()) };
      },
    });
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    throw new BackupError(error.code, `does not start without its backup: ${error.message}`, { cause: error });
  }
  const { head } = replay;
  if (!head) {
    logger.info({}, `begins a new backup in ${url}`);
    return false;
  }
  if (!head.isReleased) machine.continueAfter(machine.revision + skippedRevisions);
  machine.buffer.restart(firstPosition(machine));
  const restored = `restored the state of ${formatTime(head.timeMs)} from ${url}`;
  const fields = { entries: machine.keyCount, writer: head.cluster };
  if (head.isReleased) logger.info(fields, restored);
  else logger.warn(fields, `${restored}; its writer has not stopped in order, so any later writes are lost`);
  return true;
}

/**
 * For a node with data on its disk: refuses the backup of another cluster. It starts without the storage, because its disk has the data.
 * It takes back a release, so that no new cluster begins without asking.
 */
export async function checkAgainstDisk(archive: Archive, cluster: string, basis: Basis): Promise<void> {
  const { settings, clock, logger } = basis;
  const check = async (): Promise<void> => {
    const head = ownHead(archive, await archive.head(), cluster);
    await archive.probe();
    if (head?.isReleased) await archive.append(head, { cluster, term: 0, timeMs: 0, position: head.position });
  };
  try {
    await inTime(clock, checkMs, check(), () => new BackupError('storage', `${archive.url} does not answer`));
  } catch (error) {
    if (error instanceof ForeignBackupError)
      throw new BackupError(
        'foreign',
        `${error.message}, whose data is in ${settings.dataDir}; nothing was changed. To start from the backup, move that folder away. To keep its data, give another --backup`,
      );
    if (!(error instanceof BackupError) || error.code === 'unsupported') throw error;
    logger.warn({}, `starts with the data of its disk, but the backup fails: ${error.message}`);
  }
}
