import { CacheStateMachine, writeSnapshotFile } from '#state';
import type { Archive, Head } from './archive.ts';
import { BackupError, isDamage, UnknownKeyError } from './errors.ts';
import { Replay, type ReplayOptions } from './replay.ts';

const concurrentReads = 8;

/** A state in a backup. */
export interface SavedState {
  readonly kind: 'snapshot' | 'latest';
  readonly timeMs: number;
  readonly cluster: string;
  /** The ID of the encryption key, or undefined if the state is not encrypted. */
  readonly keyId?: string | undefined;
  /** The size, for a snapshot. */
  readonly bytes?: number | undefined;
  /** For the latest state: whether its writer shut down cleanly or handed over. */
  readonly isReleased?: boolean;
}

/** A state restored from a backup into this process's memory. */
export interface RebuiltState {
  readonly machine: CacheStateMachine;
  /** The state includes all writes up to this time, and none after it. */
  readonly timeMs: number;
  /** The number of keys. */
  readonly entries: number;
  /** Streams the state in the snapshot file format. */
  file(): AsyncIterable<Uint8Array>;
}

/** Replays a backup outside of a node. The snapshot sets the limits of the state machine. */
export async function rebuild(archive: Archive, options: ReplayOptions = {}): Promise<RebuiltState> {
  const machine = new CacheStateMachine({});
  const replay = new Replay(archive, machine, options);
  await replay.run();
  if (!replay.head) throw new BackupError('not-found', `${archive.url} has no backup`);
  async function* file(): AsyncGenerator<Uint8Array> {
    const view = machine.store.snapshot();
    try {
      yield* writeSnapshotFile(view.chunks());
    } finally {
      view.close();
    }
  }
  // A record can be uploaded long after its last write, and the state is valid until that upload.
  const uploadedAtMs = Math.min(replay.head.timeMs, options.untilMs ?? Number.POSITIVE_INFINITY);
  return { machine, timeMs: Math.max(uploadedAtMs, machine.stampMs), entries: machine.keyCount, file };
}

/** The snapshots, oldest first, and the latest state. Calls `onUnreadable` for damage and unknown keys. */
export async function listBackup(archive: Archive, onUnreadable: (error: BackupError) => void): Promise<SavedState[]> {
  const states: SavedState[] = [];
  for (const { name } of await archive.checkpoints())
    await tryRead(onUnreadable, async () => {
      const { timeMs, cluster, snapshot, keyId } = (await archive.read<Head>(name)).header;
      states.push({ kind: 'snapshot', timeMs, cluster, keyId, bytes: snapshot?.bytes });
    });
  await tryRead(onUnreadable, async () => {
    const head = await archive.head();
    if (head)
      states.push({
        kind: 'latest',
        timeMs: head.timeMs,
        cluster: head.cluster,
        keyId: head.keyId,
        isReleased: head.isReleased,
      });
  });
  return states;
}

/**
 * Reads every object needed by any state, and returns how many were checked. Calls `onUnreadable` for each object that
 * is damaged or has an unknown key.
 */
export async function verifyObjects(
  archive: Archive,
  onUnreadable: (error: BackupError) => void,
  onProgress: (text: string, fraction: number) => void,
): Promise<number> {
  const checkpoints = await archive.checkpoints();
  const reads: (() => Promise<unknown>)[] = [];
  for (const { name } of checkpoints)
    await tryRead(onUnreadable, async () => {
      const { snapshot } = (await archive.read<Head>(name)).header;
      for (const part of snapshot?.parts.keys() ?? []) reads.push(() => archive.part(snapshot!, part));
    });
  const lastSequence = await archive.lastSequence();
  for (let sequence = checkpoints[0]?.sequence ?? 1; sequence <= lastSequence; sequence++)
    reads.push(() => archive.record(sequence));
  let startedCount = 0;
  let finishedCount = 0;
  const runReads = async (): Promise<void> => {
    while (startedCount < reads.length) {
      await tryRead(onUnreadable, reads[startedCount++]!);
      finishedCount++;
      onProgress(`read ${finishedCount} of ${reads.length} objects`, finishedCount / reads.length);
    }
  };
  await Promise.all(Array.from({ length: concurrentReads }, runReads));
  return checkpoints.length + reads.length;
}

async function tryRead(onUnreadable: (error: BackupError) => void, read: () => Promise<unknown>): Promise<void> {
  try {
    await read();
  } catch (error) {
    if (!(error instanceof UnknownKeyError) && !isDamage(error)) throw error;
    onUnreadable(error);
  }
}
