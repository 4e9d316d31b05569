import { ServerError } from '#protocol';
import { listOf, parseLibraries, textOf } from '../../redis/wire.ts';
import type { Source } from './source.ts';

/*
 * Reads source data other than keys. Redis Cluster does not replicate such data between primaries, so every primary is
 * queried.
 */

export interface SourceLibraries {
  /** The code of each library, by name. */
  readonly libraries: Map<string, Uint8Array>;
  /** Messages about skipped libraries. */
  readonly faults: readonly string[];
}

export async function readLibraries(source: Source): Promise<SourceLibraries> {
  const libraries = new Map<string, Uint8Array>();
  const faults: string[] = [];
  for (const address of source.primaries) {
    const [reply] = await source.send(address, 0, [['FUNCTION', 'LIST', 'WITHCODE']]);
    if (reply instanceof ServerError && (await mayHaveLibraries(source, address)))
      faults.push(`cannot read functions, so none are copied: ${reply.message}`);
    for (const [name, code] of parseLibraries(reply))
      if (!libraries.has(name)) libraries.set(name, code);
      else if (Buffer.compare(code, libraries.get(name)!) !== 0)
        faults.push(
          `the library ${name} differs on ${address}, so only the first version found is copied; load the same version on all primaries`,
        );
  }
  return { libraries, faults };
}

/** Describes the source's current data that an import does not copy. */
export async function describeOmissions(source: Source): Promise<string[]> {
  const texts = [...(await source.unreadKeyWarnings()), ...(await readLibraries(source)).faults];
  // Do not send FT._LIST to a dcache node, which would log it as an unknown command.
  if (source.info.has('dcache_version')) return texts;
  for (const address of source.primaries) {
    // The search module's indexes are not keys.
    const [names] = await source.send(address, 0, [['FT._LIST']]);
    for (const name of listOf(names)) texts.push(`skipped the index ${JSON.stringify(textOf(name))}`);
  }
  return texts;
}

/** Whether a server that rejects `FUNCTION LIST` may have libraries. Functions were added in Redis 7. */
async function mayHaveLibraries(source: Source, address: string): Promise<boolean> {
  if (Number.parseInt(source.info.get('redis_version')!, 10) < 7) return false;
  return (await source.fetchInfo(address, 'memory')).get('number_of_libraries') !== '0';
}
