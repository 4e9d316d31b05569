import type { JobKind, RemoteCommand, RemoteJob } from '@dcache/protocol/commands';
import {
  type Check,
  type Command,
  CommandType,
  commandBytes,
  entryTooLarge,
  maxTransactionBytes,
  nullArray,
  type Reply,
  ReplyType,
  RespError,
  type RespReply,
  UpdateType,
} from '@dcache/protocol/commands';
import { holds, isRefused, limited, nameOf, Overlay } from '@dcache/state';
import type { Entries, RespClient, RespServer } from '../command/command.js';
import { Allowance } from '../node/allowance.js';
import type { KeyLock } from '../node/peers.js';
import { bytesOf } from '../node/reply-bytes.js';
import { checkRefused } from '../syntax/arguments.js';
import { checkWrite } from '../syntax/sizes.js';
import { entriesOf } from './entries.js';

/**
 * Number of attempts beside the writes of others. Later ones take a lock, in which the other writes of their keys wait.
 * Sooner locks would cost throughput, because each needs several messages.
 */
const maxBeside = 3;
/** After this time, the second attempt takes a lock already: the first one has waited for a long write. In milliseconds. */
const maxWaitMs = 200;
/** Number of attempts after which the writes of all keys wait, because each attempt uses other keys. */
const maxNamed = 6;
/** Maximum number of attempts. More than four are rare: a lock has expired, or there is another leader. */
const maxTries = 100;

/** The result of a transaction, and the writes that the store refused, by the names of their keys. */
export interface Transacted<Result> {
  readonly result: Result;
  /** The number of attempts that have failed, because others wrote the same keys. */
  readonly failures: number;
  readonly refused: ReadonlyMap<string, Reply>;
  /** The cache has refused all writes, so nothing was done. */
  readonly isRefused: boolean;
}

/**
 * Runs `run` on the current entries, and writes its changes to the log as one transaction. It runs again if the data
 * that it has read has changed meanwhile. Returns undefined if a check in `watched` fails. `receipts` are added to the
 * transaction.
 */
export async function transact<Result>(
  server: RespServer,
  watched: readonly Check[],
  run: (entries: Entries, overlay: Overlay) => Result,
  write: (command: Command) => Promise<Reply>,
  receipts: () => readonly Uint8Array[] = () => [],
): Promise<Transacted<Result> | undefined> {
  const { cache } = server;
  /** The keys of all attempts. */
  const names = new Set<string>();
  let lock: KeyLock | undefined;
  const startMs = server.clock.monotonicMs();
  try {
    for (let tries = 0; tries < maxTries; tries++) {
      if (tries >= maxBeside || (tries > 0 && server.clock.monotonicMs() - startMs > maxWaitMs)) {
        lock?.end();
        lock = await cache.locks?.take(tries < maxNamed || names.size > cache.locks.maxKeys ? names : 'all');
      } else if (cache.locks?.taken) await cache.locks.taken;
      // A stale read fails the checks. The retry reads at the level linearizable.
      const level = tries === 0 ? {} : { level: 'linearizable' as const };
      const { store } = cache;
      const ran = await cache.look(level, (find) => {
        if (!watched.every(({ key, condition }) => holds(condition, find(key)?.revision ?? 0))) return undefined;
        const overlay = new Overlay(find, cache.nowMs(), store, {
          tellsEach: server.notifications.isOn,
          meter: Allowance.current,
        });
        const later: (() => void)[] = [];
        let mayExceed = false;
        const exceed = (): void => {
          mayExceed = true;
        };
        const entries = entriesOn(overlay, entriesOf(server, find), (effect) => void later.push(effect), exceed);
        const result = store.attempt(() => run(entries, overlay));
        return { overlay, result, later, mayExceed };
      });
      if (!ran) return undefined;
      const { overlay, result, later, mayExceed } = ran;
      const refused = new Map<string, Reply>();
      let isWholeRefused = false;
      if (overlay.isChanged) {
        const { writes } = overlay;
        const checks = watched.concat(overlay.checks);
        const atomic = { mayExceed, receipts: receipts() };
        const command = { type: CommandType.transaction, checks, writes, atomic };
        // Otherwise a follower would report that its connection to the leader is full.
        const bytes = checks.length > 1_000 ? commandBytes(command) : 0;
        if (bytes > maxTransactionBytes) throw entryTooLarge(bytes, maxTransactionBytes);
        const reply = await write(command);
        checkRefused(reply);
        if (reply.type !== ReplyType.ok) {
          if ((reply.count ?? 0) < watched.length) return undefined;
          for (const { key } of overlay.checks.slice(0, (cache.locks?.maxKeys ?? 0) + 1)) names.add(nameOf(key));
          continue;
        }
        isWholeRefused = writes.length > 0 && (reply.results?.every(isRefused) ?? false);
        reply.results?.forEach((one, at) => {
          const written = writes[at]!;
          if (isRefused(one) && 'key' in written) refused.set(nameOf(written.key), one);
        });
      }
      for (const effect of later) effect();
      return { result, refused, failures: tries, isRefused: isWholeRefused };
    }
  } finally {
    lock?.end();
  }
  throw new RespError(`BUSY other clients wrote the same keys ${maxTries} times in between; nothing was done`);
}

/** The entries of `base` with the changes of `overlay`. */
function entriesOn(
  overlay: Overlay,
  base: Omit<Entries, 'apply'>,
  later: Entries['later'],
  exceed: () => void,
): Entries {
  const written = { bytes: 0 };
  return {
    server: base.server,
    nowMs: base.nowMs,
    maxValueBytes: base.maxValueBytes,
    scan: (place, limit, database) => overlay.scan(base.scan(place, limit, database), place, database),
    sizeOf: (database) => overlay.size(database, base.sizeOf(database)),
    noteRead: undefined,
    find: limited(overlay.find),
    apply: (command) => {
      const bytes = commandBytes(command);
      written.bytes += bytes;
      // The overlay counts values itself, because a later one replaces an earlier one.
      if (command.type === CommandType.update && command.update.type === UpdateType.items)
        Allowance.current?.keep(bytes);
      checkWrite(command, base.server.limits);
      return overlay.apply(base.server.cache.withDefaults(command));
    },
    usedKeys: overlay.entries.usedKeys,
    written,
    later,
    exceed,
  };
}

/**
 * Changes the cache for one client. Returns `nullArray` if a check in `watched` fails. If there is no memory for the
 * result, nothing is changed, and `run` is called again later. `commands` have the same effect as `run`, so that the
 * leader can run them instead.
 */
export function change<Result>(
  client: RespClient,
  watched: readonly Check[],
  run: (entries: Entries) => Result,
  commands: readonly RemoteCommand[] = [],
  kind: JobKind = 'single',
): Promise<Result | typeof nullArray> {
  const joined = watched.length === 0 && commands.length === 1 && kind === 'single' && client.join(run, commands[0]!);
  if (joined) return joined as Promise<Result>;
  // The leader does not know what a client tracks.
  const canBeSent = commands.length > 0 && !client.tracking;
  const remote = canBeSent ? { commands, kind, version: client.writer.version } : undefined;
  return client.openRoom().read((admit) =>
    changeNow(
      client,
      watched,
      (entries) => {
        const result = run(entries);
        // Without WATCH, one transaction of the node runs at a time. With it, each client keeps its own values meanwhile.
        admit(bytesOf(result as RespReply) + (watched.length > 0 ? (Allowance.current?.keptBytes ?? 0) : 0));
        return result;
      },
      remote,
    ),
  );
}

function changeNow<Result>(
  client: RespClient,
  watched: readonly Check[],
  run: (entries: Entries) => Result,
  remote: RemoteJob | undefined,
): Promise<Result | typeof nullArray> {
  const { server, tracking } = client;
  if (watched.length === 0 && !tracking?.isNoLoop) return server.jobQueue.run(run, { remote });
  return transact(server, watched, run, (command) => server.tracking.write(client, command)).then((done) => {
    if (!done) return nullArray;
    for (const reply of done.refused.values()) checkRefused(reply);
    return done.result;
  });
}
