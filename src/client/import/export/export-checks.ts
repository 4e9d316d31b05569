import { CollectionType } from '#base';
import { type ValuePart, visitDump } from '#protocol';
import type { ExportAction } from '../../command-line/command-import.ts';
import { ClientError } from '../../errors/errors.ts';
import { formatBytes } from '../../output/format.ts';
import { keyCounts, sumOf } from '../../redis/wire.ts';
import { formatCount, notEmptyText, type Report } from '../report/report.ts';
import { PagedValue } from '../source/paged-value.ts';
import type { Source } from '../source/source.ts';
import { readLibraries } from '../source/source-extras.ts';
import type { RedisTarget } from './redis-target.ts';
import { type Capability, findMissingCapabilities } from './target-probe.ts';

export interface ExportCheck extends Pick<ExportAction, 'existing'> {
  readonly source: Source;
  readonly target: RedisTarget;
  /** The database specified in the target's URL. */
  readonly database: number | undefined;
  readonly report: Report;
  readonly signal: AbortSignal;
}

const capabilityOf: Readonly<Record<CollectionType, Capability>> = {
  [CollectionType.list]: 'lists',
  [CollectionType.set]: 'sets',
  [CollectionType.sortedSet]: 'sorted sets',
  [CollectionType.hash]: 'hashes',
  [CollectionType.stream]: 'streams',
};
/** Strings up to this length are left out of the memory estimate, because Redis may store them as integers. */
const maxIntegerDigits = 20;

/**
 * Configures the target for this source, and checks that the export can succeed before anything is deleted. Rejects
 * with a `ClientError`.
 */
export async function prepareExport(options: ExportCheck): Promise<void> {
  const { source, target, existing, report } = options;
  if (!source.info.has('dcache_version'))
    throw new ClientError(
      'bad-argument',
      `${source.primaries[0]} is not a dcache node; --addr must point to the source cluster`,
    );
  target.isMerging = existing === 'merge';
  for (const database of keyCounts(source.info).keys()) {
    target.databases.add(database);
    const keys = await target.sizeOf(database);
    if (keys > 0 && existing === 'refuse')
      throw new ClientError('precondition-failed', notEmptyText(report.direction, keys));
    const isOutsideUrl = options.database !== undefined && database !== options.database;
    if (keys > 0 && existing === 'replace' && isOutsideUrl)
      throw new ClientError(
        'precondition-failed',
        `the URL selects database 0, but --replace would also delete ${formatCount(keys, 'key')} in database ${database}; to delete those keys too, remove /0 from the URL`,
      );
  }
  const hasLibraries = await target.hasLibraries();
  if (hasLibraries && existing === 'refuse')
    throw new ClientError(
      'precondition-failed',
      'the target already has functions; use --replace to delete them, or --merge to keep them',
    );

  const missing = await findMissingCapabilities(target, (await readLibraries(source)).libraries.size > 0);
  if (missing.has('keys'))
    throw new ClientError(
      missing.get('keys')!.startsWith('NOPERM') ? 'forbidden' : 'unsupported',
      `the target rejected a command that the export needs: ${missing.get('keys')}; nothing was changed`,
    );
  target.canRestore = !missing.has('stream payloads');
  target.canSetCounters = !missing.has('stream counters');
  if (existing === 'replace' && (hasLibraries || (await target.size()) > 0)) await checkReplacement(options, missing);

  for (const database of await target.otherDatabases())
    report.notes.add(
      `the target's keys in database ${database} are left unchanged, because that database is empty in the source`,
    );
  const policy = (await target.info()).get('maxmemory_policy') ?? 'noeviction';
  if (policy !== 'noeviction' && source.info.get('maxmemory_policy') === 'noeviction')
    report.notes.add(`the target evicts keys (${policy}), unlike the source; queues and sessions require noeviction`);
}

/** Reads the whole source first, so that the target's data is never replaced by a copy that cannot be completed. */
async function checkReplacement(options: ExportCheck, missing: ReadonlyMap<Capability, string>): Promise<void> {
  const { source, target, signal } = options;
  const advice =
    'nothing was deleted. To export only the keys that the target accepts, empty the target first or use --merge';
  const requireCapability = (capability: Capability): void => {
    if (missing.has(capability))
      throw new ClientError(
        'unsupported',
        `the source has ${capability}, which the target rejects: ${missing.get(capability)}; ${advice}`,
      );
  };
  requireCapability('functions');
  const maxBytes = Number((await target.info()).get('maxmemory'));
  let minNeededBytes = 0;
  const visit = (part: ValuePart): void => {
    for (const capability of capabilitiesFor(part)) requireCapability(capability);
    minNeededBytes += sumOf(contentOf(part).map(({ length }) => (length > maxIntegerDigits ? length : 0)));
    if (maxBytes > 0 && minNeededBytes > maxBytes)
      throw new ClientError('full', `the data exceeds the target's maxmemory of ${formatBytes(maxBytes)}; ${advice}`);
  };
  const address = source.primaries[0]!;
  for (const database of target.databases)
    for await (const page of source.pages(address, database))
      for await (const keys of source.read(address, database, page))
        for (const { key, payload } of keys) {
          signal.throwIfAborted();
          minNeededBytes += key.length;
          if (payload instanceof Uint8Array) visitDump(payload, visit);
          else if (payload instanceof PagedValue) for await (const part of payload.parts()) visit(part);
        }
}

function capabilitiesFor(part: ValuePart): Capability[] {
  if ('end' in part) return part.end.groups.length > 0 ? ['streams', 'consumer groups'] : ['streams'];
  if (!('items' in part)) return [];
  // In a hash, `score` is the field's expiry time, or 0 if it has none.
  const hasExpiringFields = part.collection === CollectionType.hash && part.items.some(({ score }) => score !== 0);
  return hasExpiringFields ? ['hashes', 'expiring fields'] : [capabilityOf[part.collection]];
}

/** Returns the strings that Redis must store. Field names are excluded, because Redis can share them between items. */
function contentOf(part: ValuePart): Uint8Array[] {
  if ('value' in part) return [part.value];
  if ('entries' in part) return part.entries.flatMap(({ fields }) => fields.filter((_, at) => at % 2 === 1));
  if (!('items' in part)) return [];
  const hasValues = part.collection === CollectionType.hash || part.collection === CollectionType.list;
  return part.items.map(({ member, value }) => (hasValues ? value : member));
}
