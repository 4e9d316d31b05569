import type { EnginePrimary } from './engine-link.js';
import type { LaneKind } from './wire/connection.js';
import { textOf } from './wire/topology.js';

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

/** Selects the RESP2 connection for backup and restore traffic, which is separate from client traffic. */
export function bulkLane(database: number): LaneKind {
  return { database, version: 2, isBulk: true };
}

/** Describes a key for an error message. */
export function describeKey(database: number, key: Uint8Array): string {
  return `the key ${JSON.stringify(Buffer.from(key.subarray(0, 100)).toString())} in database ${database}`;
}
