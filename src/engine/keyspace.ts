import type { EnginePrimary } from './engine-link.ts';
import { isCompanionKey } from './names.ts';
import type { LaneKind } from './wire/connection.ts';
import { textOf } from './wire/topology.ts';

/** Number of keys to read per page. */
const keysPerPage = 250;

/** A non-empty database on one of the engine's servers. */
export interface UsedDatabase {
  readonly primary: EnginePrimary;
  readonly database: number;
  /** The number of keys. */
  readonly keys: number;
}

/** Asks every primary which of its databases contain keys. */
export async function listUsedDatabases(primaries: readonly EnginePrimary[]): Promise<readonly UsedDatabase[]> {
  const perPrimary = primaries.map(async (primary) => {
    const lines = textOf(await primary.read(['INFO', 'keyspace'])).matchAll(/^db(\d+):keys=([1-9]\d*)/gm);
    return [...lines].map(([, database, keys]) => ({ primary, database: Number(database), keys: Number(keys) }));
  });
  return (await Promise.all(perPrimary)).flat();
}

/** Yields the keys of a database page by page, without dcache's companion keys. */
export async function* scanUserKeys({ primary, database }: UsedDatabase): AsyncGenerator<readonly Uint8Array[], void> {
  let cursor = '0';
  do {
    const page = await primary.read(['SCAN', cursor, 'COUNT', `${keysPerPage}`], bulkLane(database));
    const [nextCursor, keys] = page as unknown as readonly [Uint8Array, readonly Uint8Array[]];
    yield keys.filter((key) => database !== 0 || !isCompanionKey(key));
    cursor = textOf(nextCursor);
  } while (cursor !== '0');
}

/** Whether the databases contain more than companion keys, which can outlive their values. */
export async function hasUserKeys(databases: readonly UsedDatabase[]): Promise<boolean> {
  for (const database of databases) for await (const keys of scanUserKeys(database)) if (keys.length > 0) return true;
  return false;
}

/** Selects the RESP2 connection for backup and restore traffic, which is separate from client traffic. */
export function bulkLane(database: number): LaneKind {
  return { database, version: 2, isBulk: true };
}

/** Describes a key for an error message. */
export function describeKey(database: number, key: Uint8Array): string {
  return `the key ${JSON.stringify(Buffer.from(key.subarray(0, 100)).toString())} in database ${database}`;
}
