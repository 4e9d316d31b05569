import { createHash } from 'node:crypto';
import { CollectionType, fromLatin1 } from '@dcache/base';
import { type Dumped, type DumpedStream, PayloadError, readDump, ServerError } from '@dcache/protocol';
import type { SourceKey } from './source.js';
import type { Target } from './target.js';

/** Times that differ by less than this count as equal, and a key or field that expires within it may be missing. */
export const toleranceMs = 2_000;

/** Compares keys of one database with those of the cluster. Returns the difference of each, or undefined. */
export async function differences(target: Target, keys: readonly SourceKey[]): Promise<(string | undefined)[]> {
  if (keys.length === 0) return [];
  const commands = keys.flatMap(({ key }) => ['DUMP', 'PEXPIRETIME'].map((name) => [name, key]));
  const replies = await target.sendTo(keys[0]!.database, commands);
  const soonMs = target.nowMs + toleranceMs;
  return keys.map(({ payload, expiresAtMs }, at) => {
    const [ours, time] = [replies[2 * at], Math.max(0, Number(replies[2 * at + 1]))];
    if (ours instanceof ServerError) return `it cannot be compared: ${ours.message}`;
    if (expiresAtMs !== 0 && expiresAtMs < soonMs && (time !== 0) === (ours !== null)) return undefined;
    try {
      const [theirs, mine] = [payload, ours].map((one) => (one instanceof Uint8Array ? digestOf(one, soonMs) : ''));
      if (theirs !== mine) return ours === null ? 'it is missing in dcache' : 'its value differs';
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error;
      return `it cannot be compared: ${error.message}`;
    }
    return ours === null || Math.abs(time - expiresAtMs) <= toleranceMs ? undefined : 'its expiry time differs';
  });
}

/** The same for equal values in any encoding. Empty if nothing is left after `soonMs`. */
function digestOf(payload: Uint8Array, soonMs: number): string {
  const dumped = readDump(payload);
  if (!dumped) throw new PayloadError('its checksum is wrong');
  const lines = linesOf(dumped, soonMs);
  if (lines.length === 0) return '';
  if (lines.length === 1) return lines[0]!;
  const hash = createHash('sha256');
  for (const text of lines) hash.update(`${text.length} ${text}`, 'latin1');
  return hash.digest('hex');
}

const named = (bytes: Uint8Array): string => `${bytes.length} ${fromLatin1(bytes)}`;

function linesOf(dumped: Dumped, soonMs: number): string[] {
  if ('value' in dumped) return [`string ${fromLatin1(dumped.value)}`];
  if ('stream' in dumped) return streamLines(dumped.stream);
  const { collection, items } = dumped;
  const lasting = collection === CollectionType.hash ? items.filter(({ score }) => !score || score > soonMs) : items;
  const lines = lasting.map(({ member, value, score }) => `${collection} ${score} ${named(member)}${named(value)}`);
  return collection === CollectionType.list ? lines : lines.sort();
}

/** Without the times of consumers, and without pending entries that were deleted. */
function streamLines({ about, entries, groups }: DumpedStream): string[] {
  const ids = new Set(entries.map(({ id }) => id));
  const ofGroups = groups.flatMap(({ name, lastId, pending }) => [
    `group ${named(name)} ${lastId}`,
    ...pending
      .filter(({ id }) => ids.has(id))
      .map(({ id, consumer, deliveries }) => `pending ${named(name)} ${id} ${deliveries} ${named(consumer)}`),
  ]);
  const ofEntries = entries.map(({ id, fields }) => `${id} ${fields.map(named).join('')}`);
  return [`stream ${about.lastId}`, ...ofEntries, ...ofGroups.sort()];
}
