import { type Archive, type Head, padNumber, partName, recordName } from './archive.ts';
import { isDamage, UnknownKeyError } from './errors.ts';

export interface Audit {
  /** A missing object that a restore would need. Undefined if all exist. */
  readonly missing: string | undefined;
  /** The number of records since the last snapshot, which determines the cost of the audit. */
  readonly records: number;
}

/**
 * Checks that the objects needed to restore `head` exist. A user, a lifecycle rule or a lost mount can remove them
 * without causing uploads to fail. This only lists names; `verifyObjects` detects corrupt content.
 */
export async function audit(archive: Archive, head: Head): Promise<Audit> {
  const checkpoint = (await archive.checkpoints()).findLast(({ sequence }) => sequence <= head.sequence);
  // `missing` appears in messages, so it may be a description instead of an object name.
  if (!checkpoint) return { missing: 'a snapshot', records: 0 };
  const { name, id, sequence } = checkpoint;
  const records = head.sequence - sequence;
  try {
    const { snapshot, cluster } = (await archive.read<Head>(name)).header;
    // Another cluster may have started a new chain after the location was emptied.
    if (!snapshot || ![head.cluster, ...head.predecessors].includes(cluster)) return { missing: 'a snapshot', records };
    const partNames = snapshot.parts.map((_, part) => partName(id, part));
    const recordNames = Array.from({ length: records + 1 }, (_, at) => recordName(sequence + at));
    const [missingPart, missingRecord] = await Promise.all([
      firstMissing(archive, 'parts', id, partNames),
      firstMissing(archive, 'log', padNumber(sequence - 1), recordNames),
    ]);
    return { missing: missingPart ?? missingRecord, records };
  } catch (error) {
    // The snapshot's key has been removed. The uploader replaces such a snapshot itself.
    if (error instanceof UnknownKeyError) return { missing: undefined, records };
    if (!isDamage(error)) throw error;
    return { missing: name, records };
  }
}

/** Returns the first of `names` that is not in the directory. The names must be sorted, and follow `after`. */
async function firstMissing(
  { storage }: Archive,
  directory: string,
  after: string,
  names: readonly string[],
): Promise<string | undefined> {
  let foundCount = 0;
  for await (const file of storage.list(directory, after)) {
    if (`${directory}/${file}` !== names[foundCount]) continue;
    foundCount++;
    if (foundCount === names.length) break;
  }
  return names[foundCount];
}
