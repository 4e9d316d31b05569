import {
  atomically,
  CommandType,
  type Reply,
  ReplyType,
  type RespReply,
  type TransactionWrite,
} from '@dcache/protocol/commands';
import { hasNoRoom } from '@dcache/state';
import { canBeFull } from '@dcache/store';
import type { Queued, RespClient } from '../command/command.js';
import { checkRefused } from '../syntax/arguments.js';
import { failureOf } from '../syntax/errors.js';
import { isShareable, singleWrite } from './single-write.js';

/** Where the reply of the log has the result of a command. A command that failed before has an error instead. */
type Place = { readonly at: number } | { readonly error: RespReply };

/**
 * Runs the commands of a transaction if each of them is one write of the log. They read nothing before, so no check can fail, and
 * clients of several nodes that write the same keys do not make each other run again. Returns undefined for any other
 * transaction.
 */
export async function writeBlindly(
  queue: readonly Queued[],
  client: RespClient,
): Promise<readonly RespReply[] | undefined> {
  const { cache, limits, tracking } = client.server;
  const nowMs = cache.nowMs();
  const writes: TransactionWrite[] = [];
  const places: Place[] = [];
  for (const { command, args, database } of queue) {
    try {
      const write = singleWrite(command, args, nowMs, limits, database);
      if (!write || !isShareable(write)) return undefined;
      places.push({ at: writes.push(write) - 1 });
    } catch (error) {
      places.push({ error: failureOf(error) });
    }
  }
  if (writes.length === 0) return undefined;
  const reply = await tracking.write(client, { type: CommandType.transaction, checks: [], writes, atomic: atomically });
  checkRefused(reply);
  // During an upgrade, a marker key of a client can make the transaction fail. The general path reports this.
  if (reply.type !== ReplyType.ok) return undefined;
  const { results = [] } = reply;
  if (canBeFull(cache.eviction) && results[0] && results.every(hasNoRoom)) checkRefused(results[0]);
  return places.map((place, at) => ('error' in place ? place.error : resultOf(queue[at]!, results[place.at])));
}

function resultOf({ command, args }: Queued, reply: Reply = { type: ReplyType.ok, revision: 0 }): RespReply {
  try {
    return command.kind === 'write' ? command.toReply(reply, args) : undefined;
  } catch (error) {
    // As in Redis, the other commands have run.
    return failureOf(error);
  }
}
