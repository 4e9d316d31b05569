import { eagerBytes, spend } from '#base';
import { CommandType, commandBytes, UpdateType, type Usage } from '#protocol/commands';
import { type Find, type NeedsCheck, Overlay } from '#state';
import { hasExpired } from '#store';
import type { Entries, RespServer } from '../command/command.ts';
import { Allowance, metered } from '../node/allowance.ts';
import { checkWrite } from '../syntax/sizes.ts';

const nothingWritten = { bytes: 0 };

/**
 * Wraps `find` to charge each value to the memory allowance until its command ends. The store itself charges for
 * collection items and for copies of large values.
 */
function charged(find: Find): Find {
  return (key) => {
    const found = find(key);
    if (found && !found.collection) spend(eagerBytes(found));
    return found;
  };
}

/** Returns a read-only view of the cache for commands. Pass `stampMs` to freeze log time. */
export function createEntries(
  { server, usage }: { readonly server: RespServer; readonly usage?: Usage },
  find: Find,
  stampMs?: number,
): Omit<Entries, 'apply'> {
  const { cache, limits } = server;
  return {
    find: charged(find),
    scan(cursor, limit, database, prefix) {
      if (cache.usage.countOf(database).entries === 0) return { entries: [], next: 0 };
      const { entries, next } = cache.store.scanFrom(cursor, limit, database, prefix);
      const nowMs = stampMs ?? cache.nowMs();
      // Hide expired entries that the log has not removed yet, as other reads do.
      return { entries: entries.filter(({ expiresAtMs }) => !hasExpired(expiresAtMs, nowMs)), next };
    },
    sizeOf: (database) => cache.usage.countOf(database).entries,
    nowMs: stampMs ?? cache.nowMs(),
    maxValueBytes: limits.maxValueBytes,
    server,
    inspector: cache.store,
    countRead: (isHit) => {
      server.metrics.observeRead(isHit);
      usage?.countRead(isHit);
    },
    written: nothingWritten,
    defer: (run) => run(),
  };
}

type OverlayOptions = Pick<Entries, 'defer' | 'allowOverLimit'> & { readonly needsCheck?: NeedsCheck };

/**
 * Calls `run` with entries that buffer their changes in an overlay, under a new memory allowance. Collections are valid
 * only during the call.
 */
export function runOnOverlay<Result>(
  server: RespServer,
  find: Find,
  nowMs: number,
  { defer, allowOverLimit, needsCheck }: OverlayOptions,
  run: (entries: Entries, overlay: Overlay) => Result,
): Result {
  const { cache, limits, notifications } = server;
  const { store } = cache;
  const meter = new Allowance();
  const overlay = new Overlay(metered(find), nowMs, store, { reportsEachWrite: notifications.isOn, meter, needsCheck });
  const base = createEntries({ server }, find, nowMs);
  const written = { bytes: 0 };
  const entries: Entries = {
    server,
    nowMs,
    maxValueBytes: limits.maxValueBytes,
    scan: (cursor, limit, database, prefix) =>
      overlay.scan(base.scan(cursor, limit, database, prefix), cursor, database),
    sizeOf: (database) => overlay.size(database, base.sizeOf(database)),
    noteRead: undefined,
    inspector: store,
    countRead: base.countRead,
    find: charged(overlay.find),
    apply: (command) => {
      const bytes = commandBytes(command);
      written.bytes += bytes;
      // The overlay accounts for plain values itself, because overwriting a value frees the previous one.
      if (command.type === CommandType.update && command.update.type === UpdateType.items) meter.chargeRetained(bytes);
      checkWrite(command, limits);
      return overlay.apply(cache.withDefaults(command));
    },
    usedKeys: overlay.entries.usedKeys,
    written,
    defer,
    allowOverLimit,
  };
  return meter.run(() => store.attempt(() => run(entries, overlay)));
}
