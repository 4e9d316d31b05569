import { randomBytes } from 'node:crypto';
import type { CacheStateMachine } from '#state';
import { type Archive, type Head, headOf } from './archive.ts';
import { type ClaimOptions, claim, defaultTakeoverMs } from './claim.ts';
import { isDamage } from './errors.ts';
import type { Position } from './record.ts';

/**
 * Number of revisions to skip after restoring a state that may be missing acknowledged writes, so that no revision or
 * session ID is reused.
 */
export const skippedRevisions: number = 2 ** 30;

/** How many of the latest records are searched for an intact record. */
const maxRecordsToTry = 16;

/** Prefix of the cluster name in records written by `rewind`. */
export const rewindPrefix = 'restore-';

/** The position of a new cluster that begins with this state. Its log begins with a snapshot of index 1. */
export function firstPosition(machine: CacheStateMachine): Position {
  return { index: 1, stampMs: machine.stampMs, revision: machine.revision, hash: machine.store.stateHash() };
}

/**
 * Makes the state of `machine` the latest in a backup, so that the next cluster starts from it. If a cluster is still
 * writing to the backup, this waits for it to hand the backup over. Earlier objects are kept, and need not be intact.
 * Advances the revision of `machine`, so that no revision is reused.
 */
export async function rewind(
  archive: Archive,
  machine: CacheStateMachine,
  options: Partial<Pick<ClaimOptions, 'takeoverMs' | 'onWait'>> = {},
): Promise<void> {
  const cluster = `${rewindPrefix}${randomBytes(4).toString('hex')}`;
  const follow = (): Promise<Head | undefined> => headOrStandIn(archive);
  const latest = await follow();
  machine.continueAfter(Math.max(machine.revision, latest?.position.revision ?? 0) + skippedRevisions);
  const view = machine.snapshot();
  const timeMs = Math.max(Date.now(), machine.stampMs, latest?.timeMs ?? 0);
  const snapshot = await archive.upload(view.chunks(), timeMs, latest).finally(() => view.close());
  const position = firstPosition(machine);
  // The record is released from the start, because no cluster is running that would continue it.
  const begin = async () => ({ cluster, term: 0, timeMs: Date.now(), position, snapshot, isReleased: true });
  await claim(archive, { takeoverMs: defaultTakeoverMs, ...options, cluster, follow, begin });
}

/**
 * Returns the header of the last record. If that record is damaged, returns a stand-in that has its sequence number, an
 * empty hash, and the other fields of the latest intact record.
 */
async function headOrStandIn(archive: Archive): Promise<Head | undefined> {
  const last = await archive.lastSequence();
  if (last === 0) return undefined;
  for (let sequence = last; sequence > Math.max(0, last - maxRecordsToTry); sequence--)
    try {
      const head = headOf(await archive.record(sequence));
      return sequence === last ? head : { ...head, sequence: last, hash: '', isReleased: false };
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
  // All recent records are damaged, so only the sequence number is known.
  const position = { index: 0, stampMs: 0, revision: 0, hash: '' };
  const writer = {
    cluster: 'unknown',
    predecessors: [],
    term: 0,
    isReleased: false,
    keyId: archive.keys.encryptionKey?.id,
  };
  return { ...writer, sequence: last, previous: '', hash: '', timeMs: 0, position, weight: 0 };
}
