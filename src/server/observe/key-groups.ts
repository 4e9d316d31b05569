import { setImmediate as nextTurn } from 'node:timers/promises';
import { fromLatin1 } from '#base';
import { databaseOf, isLibrariesKey, keyWithoutDatabase } from '#protocol/commands';
import type { Store } from '#store';

/** Maximum number of keys in the sample. */
const maxSampledKeys = 50_000;
/** If the sample leaves much of the memory unaccounted for, up to this many keys are scanned to find large entries. */
const maxSearchedKeys = 2_000_000;
/** Keys scanned per event loop turn. */
const pageKeys = 500;
const maxGroups = 30;
const maxPrefixBytes = 128;
/**
 * A nested prefix, such as `user:session:`, gets its own group if it accounts for at least this fraction of the bytes
 * or keys.
 */
const minNestedShare = 0.02;
/** The same threshold for a top-level prefix, such as `user:`. */
const minTopLevelShare = minNestedShare / 20;
/** The prefix of a key without separators: a word that ends with `-`, `_` or `.`, or the text before any digit. */
const fallbackPrefixPattern = /^[a-z]+[-_.]|^\D+/i;
/** Captures up to three leading segments of a key, each with its trailing `:`, `/` or `|` separators. */
const prefixPattern = /^([^:/|]*[:/|]+)([^:/|]+[:/|]+)?([^:/|]+[:/|]+)?/;

export interface GroupedStore extends Pick<Store, 'sizeOf'> {
  scanFrom(cursor: number, limit: number): { readonly entries: readonly { key: Uint8Array }[]; readonly next: number };
  stats(): { readonly entries: number; readonly liveBytes: number };
}

export interface KeyGroup {
  readonly database: number;
  /** The prefix, encoded as Latin-1. Empty for the group of keys that have no common prefix. */
  readonly prefix: string;
  keys: number;
  bytes: number;
}

/** Memory usage by key prefix. Each key counts only toward its longest listed prefix. */
export interface KeyGroups {
  /** The groups, largest first. If `isSample` is true, the numbers are extrapolated to all keys. */
  readonly groups: readonly KeyGroup[];
  readonly isSample: boolean;
  readonly sampledKeys: number;
  readonly keys: number;
  readonly bytes: number;
  /** Bytes that the sample does not explain, such as those of large keys that were not found. */
  readonly unexplainedBytes: number;
}

/** The sampled totals for one prefix. `parent` is the next shorter prefix's tally, or undefined for a database. */
interface Tally extends KeyGroup {
  readonly parent: Tally | undefined;
  /** The part of `keys` and `bytes` from keys that are too large to be typical, and so are not extrapolated. */
  largeKeys: number;
  largeBytes: number;
}

/**
 * Estimates memory usage by key prefix. Scans run in hash order, so the first keys are a random sample. `getStore` is a
 * function because a snapshot can replace the store.
 */
export async function groupKeys(getStore: () => GroupedStore, maxKeys: number = maxSampledKeys): Promise<KeyGroups> {
  const { entries, liveBytes } = getStore().stats();
  const tallies = new Map<string, Tally>();
  // Extrapolating a single key above this size would account for more than 1% of the memory.
  const maxTypicalKeyBytes = (liveBytes * Math.min(1, maxKeys / entries)) / 100;
  let sampledKeys = 0;
  let largeKeyBytes = 0;
  let typicalBytes = 0;
  let cursor = 0;
  /** Scans one page. Counts all of its keys while sampling, and only the large keys during the search that follows. */
  const tallyNextPage = async (keysToCount: 'all' | 'large'): Promise<void> => {
    const isSampling = keysToCount === 'all';
    const store = getStore();
    const page = store.scanFrom(cursor, pageKeys);
    for (const { key } of page.entries) {
      const bytes = store.sizeOf(key);
      const isLarge = bytes > maxTypicalKeyBytes;
      if (isLibrariesKey(key) || !(isSampling || isLarge)) continue;
      tallyKey(tallies, key, bytes, isLarge);
      if (isLarge) largeKeyBytes += bytes;
      else typicalBytes += bytes;
      if (isSampling) sampledKeys++;
    }
    cursor = page.next;
    await nextTurn();
  };
  do await tallyNextPage('all');
  while (cursor !== 0 && sampledKeys < maxKeys);

  // The cursor returns to 0 once the scan has covered every key.
  const isSample = cursor !== 0;
  const keys = isSample ? entries : sampledKeys;
  const missedBytes = (): number => Math.round(liveBytes - largeKeyBytes - (typicalBytes * keys) / sampledKeys);
  // Search for large keys if the sample fails to explain more than 5% of the memory.
  const hasUnexplainedMemory = (): boolean => isSample && missedBytes() > liveBytes / 20;
  let searchedKeys = 0;
  while (cursor !== 0 && searchedKeys < maxSearchedKeys && hasUnexplainedMemory()) {
    await tallyNextPage('large');
    searchedKeys += pageKeys;
  }
  const groups = largestGroups([...tallies.values()], keys / sampledKeys, keys, liveBytes);
  const unexplainedBytes = hasUnexplainedMemory() ? missedBytes() : 0;
  return { groups, isSample, sampledKeys, keys, bytes: liveBytes, unexplainedBytes };
}

/** Counts a key in its database, whose tally has the empty prefix, and in each of its prefixes. */
function tallyKey(tallies: Map<string, Tally>, key: Uint8Array, bytes: number, isLarge: boolean): void {
  const database = databaseOf(key);
  const name = fromLatin1(keyWithoutDatabase(key).subarray(0, maxPrefixBytes));
  const parts = prefixPattern.exec(name)?.slice(1) ?? fallbackPrefixPattern.exec(name) ?? [];
  let parent: Tally | undefined;
  for (const part of ['', ...parts.filter(Boolean)]) {
    const prefix: string = (parent?.prefix ?? '') + part;
    const id = `${database} ${prefix}`;
    const tally: Tally = tallies.get(id) ?? {
      database,
      prefix,
      parent,
      keys: 0,
      bytes: 0,
      largeKeys: 0,
      largeBytes: 0,
    };
    if (tally.keys === 0) tallies.set(id, tally);
    tally.keys++;
    tally.bytes += bytes;
    if (isLarge) {
      tally.largeKeys++;
      tally.largeBytes += bytes;
    }
    parent = tally;
  }
}

/**
 * Selects the groups to report. In `tallies`, each prefix must precede its extensions. `scale` is the number of keys
 * that each sampled key represents. Modifies the tallies.
 */
function largestGroups(tallies: readonly Tally[], scale: number, allKeys: number, allBytes: number): KeyGroup[] {
  const keysOf = ({ keys, largeKeys }: Tally): number => Math.round((keys - largeKeys) * scale + largeKeys);
  const bytesOf = ({ bytes, largeBytes }: Tally): number => Math.round((bytes - largeBytes) * scale + largeBytes);
  const isWorthListing = (tally: Tally): boolean => {
    const share = Math.max(bytesOf(tally) / allBytes, keysOf(tally) / allKeys);
    const isNested = tally.parent?.parent !== undefined;
    return isNested ? tally.keys > 1 && share >= minNestedShare : share >= minTopLevelShare;
  };
  const databases = tallies.filter(({ parent }) => !parent);
  const prefixes = tallies
    .filter((tally) => tally.parent && isWorthListing(tally))
    .sort((a, b) => bytesOf(b) - bytesOf(a));
  const listedTallies = [...databases, ...prefixes.slice(0, maxGroups)];
  // Subtract each listed prefix from its parent, so that no key is counted twice.
  for (const tally of listedTallies)
    for (const field of ['keys', 'bytes', 'largeKeys', 'largeBytes'] as const)
      if (tally.parent) tally.parent[field] -= tally[field];
  return listedTallies
    .filter(({ keys }) => keys > 0)
    .map((tally) => ({ database: tally.database, prefix: tally.prefix, keys: keysOf(tally), bytes: bytesOf(tally) }))
    .sort((a, b) => b.bytes - a.bytes);
}
