import { settingAdvice } from '#base';
import { DcacheError, hasTypePrefix, isLibrariesKey, maxTypePrefixBytes } from '#protocol/commands';
import { canBeFull, type Entry, type EvictionPolicy, hasExpired, type Store } from '#store';

/** Other tasks can run after this many entries or items. */
export const entriesPerTurn = 1_024;

/** The limits of the cluster that a snapshot is restored into. */
export interface RestoreLimits {
  readonly maxBytes: number;
  readonly maxValueBytes: number;
  readonly eviction: EvictionPolicy;
  /** The log time. Entries that have expired by then need no room. */
  readonly nowMs: number;
}

/** Whether the eviction policy promises to keep an entry. A restore must not drop such an entry either. */
export function isKept(eviction: EvictionPolicy | undefined, { expiresAtMs }: Pick<Entry, 'expiresAtMs'>): boolean {
  return eviction === 'none' || (eviction === 'volatile' && expiresAtMs === 0);
}

/** Whether a string value exceeds `maxValueBytes`. Its media type does not count. */
export function isOversized(
  { flags, valueBytes }: Pick<Entry, 'flags' | 'valueBytes'>,
  maxValueBytes: number,
): boolean {
  return valueBytes > maxValueBytes + (hasTypePrefix(flags) ? maxTypePrefixBytes : 0);
}

/**
 * Rejects with the code `too-large` unless the cluster can hold every entry of `snapshot` that it would never evict.
 * Call this before deleting or writing anything. The file's size is not enough to tell, because small entries take far
 * more space in memory.
 */
export async function checkSnapshotFits(snapshot: Store, limits: RestoreLimits): Promise<void> {
  const { maxBytes, maxValueBytes, eviction, nowMs } = limits;
  const tooLarge = (reason: string, remedy: string): DcacheError =>
    new DcacheError('too-large', `${reason}; nothing was deleted or restored; ${remedy}`);
  const oversized = (): DcacheError =>
    tooLarge(
      `the snapshot has a value above the limit of ${maxValueBytes} bytes`,
      settingAdvice(
        'max-value-bytes',
        (name) => `raise ${name} on all nodes`,
        'restore it to a server with a higher limit',
      ),
    );
  if (!canBeFull(eviction)) return;
  snapshot.setEviction(eviction);
  let requiredBytes = snapshot.keptBytes();
  let steps = 0;
  const entries = snapshot.freeze();
  try {
    for (const entry of entries) {
      const { key, collection, expiresAtMs } = entry;
      if (++steps % entriesPerTurn === 0) await nextTurn();
      if (!isKept(eviction, entry) || isLibrariesKey(key)) continue;
      if (expiresAtMs !== 0 && hasExpired(expiresAtMs, nowMs)) requiredBytes -= snapshot.keptBytes(key);
      else if (!collection && isOversized(entry, maxValueBytes)) throw oversized();
      else if (collection && collection.bytes > maxValueBytes)
        for (let rank = 0; rank < collection.size; rank++) {
          const { member, value } = collection.at(rank)!;
          if (Math.max(member.length, value.length) > maxValueBytes) throw oversized();
          if (++steps % entriesPerTurn === 0) await nextTurn();
        }
    }
  } finally {
    entries.close();
  }
  if (requiredBytes > maxBytes)
    throw tooLarge(
      `the snapshot requires ${requiredBytes} bytes, but the memory limit is ${maxBytes}`,
      'raise the limit with CONFIG SET maxmemory',
    );
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
