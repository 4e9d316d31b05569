import { withoutStack } from '#base';
import {
  type Check,
  ConditionType,
  nullArray,
  ok,
  RespError,
  type RespReply,
  smallBytes,
  toDcacheError,
} from '#protocol/commands';
import { maxReadBytes, nameOf } from '#state';
import type {
  Arguments,
  QueuedCommand,
  RespClient,
  RespCommand,
  RespEngine,
  SessionCommand,
} from '../command/command.ts';
import { define } from '../command/define.ts';
import { isMarkedForLeader } from '../execution/publishing.ts';
import { runStep } from '../execution/run-step.ts';
import { prepareTransaction, Step, type StepOwner } from '../execution/step.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { toError, toErrorOrRethrow } from '../syntax/errors.ts';
import { notifyMonitors } from '../types/databases.ts';
import { runOnEngine } from './engine-replies.ts';

/** The maximum number of keys that a client may watch. EXEC checks them all in one event loop turn. */
const maxWatchedKeys = 10_000;

/** Replies up to this size are not charged to client memory, because they take no more than their commands did. */
const maxUnchargedReplyBytes = 512;

const replyDroppedError = withoutStack(
  new RespError(
    'ERR the command ran, but there is not enough memory for all replies of the transaction; split the transaction',
  ),
);

/**
 * Returns a runner for a transaction's session commands, which run last. They cannot be retried, so a reply that does
 * not fit in memory is replaced with an error.
 */
function sessionRunner(client: RespClient): (command: SessionCommand, args: Arguments) => Promise<RespReply> {
  const { slices } = client.server.resources;
  const memory = client.openReplyMemory();
  let largeReplyBytes = 0;
  return async (command, args) => {
    let reply: RespReply;
    try {
      reply = await command.run(args, client);
    } catch (error) {
      // The other commands have already run, so the transaction as a whole can no longer fail.
      return toDcacheError(error).code === 'too-large' ? toError(error) : toErrorOrRethrow(error);
    }
    const bytes = replyMemoryBytes(reply);
    if (bytes <= maxUnchargedReplyBytes) return reply;
    if (largeReplyBytes > smallBytes && !slices.checkTimeLeft()) await slices.next();
    if (largeReplyBytes + bytes > maxReadBytes) return replyDroppedError;
    // The first large reply needs no reservation.
    if (largeReplyBytes > 0 && !memory.tryReserve(largeReplyBytes + bytes)) return replyDroppedError;
    largeReplyBytes += bytes;
    return reply;
  };
}

/** Whether EXEC can be queued as an ordinary step, because it has no work to do after that step. */
export function canQueueExec({ transaction, server }: RespClient): boolean {
  // On an engine, a transaction runs alone. Its reply can be large, and cannot be fetched again if memory runs out.
  if (!transaction || transaction.isBroken || server.engine || server.monitors.isOn) return false;
  return transaction.queue.every(({ command, args }) => command.kind !== 'session' || isMarkedForLeader(command, args));
}

/** Takes the client's queued transaction, and returns a step that runs it. */
export function transactionStep(command: RespCommand, owner: StepOwner): Step {
  const { client } = owner;
  const step = new Step(owner, command, [], client.database, client.server.tracking.createKeyTracker(client));
  return prepareTransaction(step, ...takeTransaction(client));
}

/** Removes and returns the client's queued commands and watches. Throws a `RespError` if EXEC must fail. */
function takeTransaction(client: RespClient): [queue: readonly QueuedCommand[], checks: readonly Check[]] {
  const { transaction, watched } = client;
  if (!transaction) throw new RespError('ERR EXEC without MULTI');
  client.transaction = undefined;
  const checks = watched.size === 0 ? [] : [...watched.values()];
  if (checks.length > 0) watched.clear();
  if (transaction.isBroken) throw new RespError('EXECABORT Transaction discarded because of previous errors.');
  return [transaction.queue, checks];
}

/** Runs a transaction's data commands as one step, followed by its session commands. */
async function exec(execArgs: Arguments, client: RespClient): Promise<RespReply> {
  const { server } = client;
  if (server.engine) return execOnEngine(server.engine, ...takeTransaction(client), client);
  const queue = client.transaction?.queue ?? [];
  for (const { command, args } of queue) if (command.kind === 'session') command.beforeExec?.(args, client);
  const results = await runStep(client, (owner) => transactionStep(server.commandNamed(execArgs[0]!)!, owner));
  // The transaction did not run, for example because a watched key changed.
  if (!Array.isArray(results)) return results;
  const runSession = sessionRunner(client);
  const replies: RespReply[] = [];
  for (const [at, { command, args }] of queue.entries())
    replies.push(
      command.kind === 'session' && !isMarkedForLeader(command, args) ? await runSession(command, args) : results[at],
    );
  return replies;
}

/** Like `exec`, for a node whose data is in an external Valkey or Redis. */
async function execOnEngine(
  engine: RespEngine,
  queue: readonly QueuedCommand[],
  checks: readonly Check[],
  client: RespClient,
): Promise<RespReply> {
  const engineCommands = queue.filter(({ command }) => engine.handles(command));
  const isRead = engineCommands.every(({ command }) => command.kind === 'read');
  const results = await runOnEngine(client, client.openReplyMemory(), isRead, () =>
    engine.transact(engineCommands, checks, client),
  );
  if (results === nullArray) return nullArray;
  const engineReplies = (results as readonly RespReply[]).values();
  const runSession = sessionRunner(client);
  const replies: RespReply[] = [];
  for (const { command, args } of queue)
    replies.push(
      command.kind === 'session' && !engine.handles(command)
        ? await runSession(command, args)
        : engineReplies.next().value,
    );
  return replies;
}

/** Runs EXEC and notifies monitors. They always see EXEC, but see the queued commands only if those ran. */
async function execAndNotifyMonitors(args: Arguments, client: RespClient): Promise<RespReply> {
  const { monitors } = client.server;
  const queue = monitors.isOn ? client.transaction?.queue : undefined;
  try {
    const replies = await exec(args, client);
    if (queue && replies !== nullArray)
      for (const { command, rawArgs, database } of queue) notifyMonitors(command, rawArgs, client, database);
    return replies;
  } finally {
    monitors.report({ name: 'exec' }, args, client);
  }
}

export const transactionCommands: readonly RespCommand[] = define('transactions', [
  {
    syntax: 'multi',
    flags: 'noscript loading stale fast allow_busy',
    summary: 'Begins a transaction.',
    outlivesClient: true,
    permission: 'read',
    isImmediate: true,
    session: (_, client) => {
      if (client.transaction) throw new RespError('ERR MULTI calls can not be nested');
      client.transaction = { queue: [], bytes: 0, isBroken: false, database: client.database };
      return ok;
    },
  },
  {
    syntax: 'exec',
    flags: 'noscript loading stale skip_slowlog',
    summary: 'Runs the commands queued since MULTI.',
    outlivesClient: true,
    permission: 'read',
    isImmediate: true,
    session: execAndNotifyMonitors,
  },
  {
    syntax: 'discard',
    flags: 'noscript loading stale fast allow_busy',
    summary: 'Discards the commands queued since MULTI.',
    outlivesClient: true,
    permission: 'read',
    isImmediate: true,
    session: (_, client) => {
      if (!client.transaction) throw new RespError('ERR DISCARD without MULTI');
      client.transaction = undefined;
      client.watched.clear();
      return ok;
    },
  },
  {
    syntax: 'watch key ...',
    flags: 'noscript loading stale fast allow_busy',
    summary: 'Makes EXEC fail if a key changes.',
    outlivesClient: true,
    permission: 'read',
    isImmediate: true,
    session: async ([, ...keys], client) => {
      if (client.transaction) throw new RespError('ERR WATCH inside MULTI is not allowed');
      if (client.watched.size + keys.length > maxWatchedKeys)
        throw new RespError(`ERR a client can watch at most ${maxWatchedKeys} keys`);
      const { server } = client;
      // A missing key has revision 0.
      const revisions = server.engine
        ? await server.engine.revisionsOf(keys)
        : await server.cache.readStore({}, (find) =>
            server.cache.store.inspect(() => keys.map((key) => find(key)?.revision ?? 0)),
          );
      for (const [at, key] of keys.entries()) {
        const revision = revisions[at]!;
        const type = revision === 0 ? ConditionType.absent : ConditionType.revision;
        // If a key is watched more than once, keep the revision from the first WATCH.
        if (!client.watched.has(nameOf(key)))
          client.watched.set(nameOf(key), { key: new Uint8Array(key), condition: { type, revision } });
      }
      return ok;
    },
  },
  {
    syntax: 'unwatch',
    flags: 'noscript loading stale fast allow_busy',
    summary: 'Stops watching all keys.',
    outlivesClient: true,
    permission: 'read',
    session: (_, client) => {
      client.watched.clear();
      return ok;
    },
  },
]);
