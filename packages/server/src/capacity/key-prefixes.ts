import { fromLatin1 } from '@dcache/base';
import { isLibrariesKey, keyWithoutDatabase } from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';

const sampledKeys = 2_000;
const namedPrefixes = 3;
/**
 * A prefix's second segment is shown only if this many sampled keys share it. Otherwise, it may be an ID or user name.
 */
const minSharing = 20;
/** A short word, which may be a hash tag or end with one digit. Numbers, tokens and addresses do not match. */
const word = '\\{?[A-Za-z_](?:[a-z_-]|[A-Z](?=[a-z]{2})){0,23}\\d?\\}?[:/]';
const prefixPattern = new RegExp(`^(${word})(${word})?`);

/**
 * Describes the key prefixes that use the most memory, such as `bull:mail:* (93%)`. IDs are omitted, because the result
 * is logged. Scans run in hash order, so the first page is a random sample.
 */
export function largestPrefixes(store: Pick<Store, 'scanFrom' | 'sizeOf' | 'stats'>): string {
  const keys = store.scanFrom(0, sampledKeys).entries.filter(({ key }) => !isLibrariesKey(key));
  const sharing = new Map<string, number>();
  const sample = keys.map(({ key }) => {
    const [long = '', short = ''] = prefixPattern.exec(fromLatin1(keyWithoutDatabase(key).subarray(0, 64))) ?? [];
    sharing.set(long, (sharing.get(long) ?? 0) + 1);
    return { long, short, bytes: store.sizeOf(key) };
  });
  const sizes = new Map<string, number>();
  let sampledBytes = 0;
  for (const { long, short, bytes } of sample) {
    const name = long === '' ? 'keys without a common prefix' : `${sharing.get(long)! >= minSharing ? long : short}*`;
    sizes.set(name, (sizes.get(name) ?? 0) + bytes);
    sampledBytes += bytes;
  }
  const { liveBytes, entries } = store.stats();
  const expectedBytes = (liveBytes * sample.length) / entries;
  const hasMissedMost = expectedBytes > 2 * sampledBytes;
  if (hasMissedMost) sizes.set('a few large keys (find them with redis-cli --memkeys)', expectedBytes - sampledBytes);
  return [...sizes]
    .sort(([, a], [, b]) => b - a)
    .slice(0, namedPrefixes)
    .map(([name, bytes]) => `${name} (${Math.round((100 * bytes) / (hasMissedMost ? expectedBytes : sampledBytes))}%)`)
    .join(', ');
}
