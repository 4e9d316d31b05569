import { type Archive, type Head, padded } from './archive.js';

const concurrentDeletes = 8;

/**
 * Deletes what no state since `sinceMs` needs: everything before the last snapshot of that time. So the latest state stays, however old
 * it is. `head` is the last record that the caller knows. Returns the number of deleted objects.
 */
export async function prune(archive: Archive, head: Head, sinceMs: number): Promise<number> {
  const checkpoints = await archive.checkpoints();
  const kept = checkpoints.findLast(({ timeMs, sequence }) => timeMs <= sinceMs && sequence <= head.sequence);
  if (!kept) return 0;
  // The upload of a later snapshot can have begun earlier.
  const partsSinceMs = checkpoints
    .filter(({ sequence }) => sequence >= kept.sequence)
    .reduce((least, { uploadMs }) => Math.min(least, uploadMs), kept.uploadMs);
  // In this order, an interruption leaves no snapshot that lacks its parts or its records.
  return (
    (await deleteBefore(archive, 'snapshots', kept.sequence)) +
    (await deleteBefore(archive, 'parts', partsSinceMs)) +
    (await deleteBefore(archive, 'log', kept.sequence))
  );
}

/** Deletes the objects whose names begin with a lower number. Leaves the files of others. */
async function deleteBefore({ storage }: Archive, folder: string, limit: number): Promise<number> {
  let deleted = 0;
  const batch: string[] = [];
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((name) => storage.delete(name)));
  for await (const file of storage.list(folder)) {
    if (!/^\d{16}(-\w+)*$/.test(file)) continue;
    if (file >= padded(limit)) break;
    deleted++;
    if (batch.push(`${folder}/${file}`) === concurrentDeletes) await flush();
  }
  await flush();
  return deleted;
}
