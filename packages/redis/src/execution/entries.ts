import { spend } from '@dcache/base';
import type { Find } from '@dcache/state';
import { hasExpired } from '@dcache/store';
import type { Entries, RespServer } from '../command/command.js';

const nothing = { bytes: 0 };

/** The entries of the cache, for commands that only read. */
export function entriesOf(server: RespServer, find: Find): Omit<Entries, 'apply'> {
  const { cache, limits } = server;
  return {
    find(key) {
      const found = find(key);
      // The store counts the items of a collection.
      if (found && !found.collection) spend(found.value.length);
      return found;
    },
    scan(place, limit, database) {
      const { entries, next } = cache.store.scanFrom(place, limit, database);
      const nowMs = cache.nowMs();
      // As for reads, an entry can expire before the log removes it.
      return { entries: entries.filter(({ expiresAtMs }) => !hasExpired(expiresAtMs, nowMs)), next };
    },
    sizeOf: (database) => cache.usage.countOf(database).entries,
    nowMs: cache.nowMs(),
    maxValueBytes: limits.maxValueBytes,
    server,
    written: nothing,
    later: (run) => run(),
  };
}

/** `base` with other functions, for a part of a transaction. All results have one shape, which those of a spread have not. */
export function forPart(base: Entries, later: Entries['later'], exceed: Entries['exceed']): Entries {
  const { server, nowMs, maxValueBytes, scan, sizeOf, noteRead, find, apply, usedKeys, written } = base;
  return { server, nowMs, maxValueBytes, scan, sizeOf, noteRead, find, apply, usedKeys, written, later, exceed };
}
