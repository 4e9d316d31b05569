import { fromLatin1 } from '#base';
import { isLibrariesKey, keyWithoutDatabase } from '#protocol/commands';
import type { Store } from '#store';

const sampleSize = 2_000;
const maxPrefixBytes = 64;
const maxReportedPrefixes = 3;
/**
 * A prefix's second segment is shown only if this many sampled keys share it. Otherwise, it may be an ID or user name.
 */
const minKeysPerPrefix = 20;
/**
 * Matches one key segment and its `:` or `/` separator. A segment is a short word, which may be in camel case, end with
 * one digit, or be enclosed in braces. Numbers, tokens and addresses do not match.
 */
const segmentPattern = '\\{?[A-Za-z_](?:[a-z_-]|[A-Z](?=[a-z]{2})){0,23}\\d?\\}?[:/]';
const prefixPattern = new RegExp(`^(${segmentPattern})(${segmentPattern})?`);

/**
 * Describes the key prefixes that use the most memory, such as `bull:mail:* (93%)`. IDs are omitted, because the result
 * is logged. Scans run in hash order, so the first page is a random sample.
 */
export function largestPrefixes(store: Pick<Store, 'scanFrom' | 'sizeOf' | 'stats'>): string {
  const sampledEntries = store.scanFrom(0, sampleSize).entries.filter(({ key }) => !isLibrariesKey(key));
  const keyCountByPrefix = new Map<string, number>();
  const sample = sampledEntries.map(({ key }) => {
    const [fullPrefix = '', firstSegment = ''] =
      prefixPattern.exec(fromLatin1(keyWithoutDatabase(key).subarray(0, maxPrefixBytes))) ?? [];
    keyCountByPrefix.set(fullPrefix, (keyCountByPrefix.get(fullPrefix) ?? 0) + 1);
    return { fullPrefix, firstSegment, bytes: store.sizeOf(key) };
  });
  const bytesByLabel = new Map<string, number>();
  let sampledBytes = 0;
  for (const { fullPrefix, firstSegment, bytes } of sample) {
    const prefix = keyCountByPrefix.get(fullPrefix)! >= minKeysPerPrefix ? fullPrefix : firstSegment;
    const label = fullPrefix === '' ? 'keys without a common prefix' : `${prefix}*`;
    bytesByLabel.set(label, (bytesByLabel.get(label) ?? 0) + bytes);
    sampledBytes += bytes;
  }
  const { liveBytes, entries } = store.stats();
  const expectedBytes = (liveBytes * sample.length) / entries;
  // If the sampled keys are far smaller than average, most of the memory belongs to a few keys outside the sample.
  const hasMissedMost = expectedBytes > 2 * sampledBytes;
  if (hasMissedMost)
    bytesByLabel.set('a few large keys (find them with redis-cli --memkeys)', expectedBytes - sampledBytes);
  const totalBytes = hasMissedMost ? expectedBytes : sampledBytes;
  return [...bytesByLabel]
    .sort(([, a], [, b]) => b - a)
    .slice(0, maxReportedPrefixes)
    .map(([label, bytes]) => `${label} (${Math.round((100 * bytes) / totalBytes)}%)`)
    .join(', ');
}
