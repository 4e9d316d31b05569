import type { Socket } from 'node:net';
import { ConditionType, RespError, type RespRequestReader } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, RespClient } from '../command/command.ts';
import type { TransactionGuard } from './transaction-guard.ts';

/*
 * A failover replaces an embedded node with an empty one in the same process. Its connections move to the new node, so
 * applications notice only a delay. Nothing here may retain the old node, because the new one needs its memory.
 */

/** The unprocessed input and the transaction state that move with a connection. */
export interface PendingInput {
  readonly reader: RespRequestReader;
  /** A command that was parsed, but has not started. */
  readonly next: Arguments | undefined;
  readonly guard: TransactionGuard;
  /** See `ReplyQueue.withheldCount`. */
  readonly withheldCount: number;
}

/** A condition that always fails. The next node's history may differ, so every watched key counts as changed. */
const alwaysChanged = { type: ConditionType.revision, revision: Number.MAX_SAFE_INTEGER };

const restorers = new WeakMap<Socket, (client: RespClient) => PendingInput>();

/**
 * Ends a blocking command, which cannot move to the next node. The client is disconnected, so that it retries the
 * command. A client that watches keys gets an error instead, because reconnecting would lose its WATCH.
 */
export function endWaitForMove({ waiting, watched }: RespClient): void {
  if (watched.size === 0) waiting?.leave('closing');
  else
    waiting?.unblock(new RespError('CLUSTERDOWN a failover interrupted the blocking command; send the command again'));
}

/** Saves a client's state until the next node calls `restoreConnection` with the same socket. */
export function saveConnection(socket: Socket, oldClient: RespClient, input: PendingInput): void {
  const { name, libraryName, libraryVersion, database, isNoTouch, replyMode, transaction } = oldClient;
  const { access, authorization, usage, watched } = oldClient;
  const { version } = oldClient.writer;
  const scripts = oldClient.server.scripts.cache;
  restorers.set(socket, (client) => {
    Object.assign(client, { name, libraryName, libraryVersion, database, isNoTouch, replyMode, transaction });
    client.writer.version = version;
    client.grant(access && { name: usage.token, role: access }, authorization);
    for (const { key } of watched.values()) client.watched.set(nameOf(key), { key, condition: alwaysChanged });
    // ioredis sends each script only once per connection, and does not resend it after NOSCRIPT in a pipeline.
    client.server.scripts.cache.moveFrom(scripts);
    return input;
  });
}

/** Restores the state that this socket's client had on the previous node. Returns undefined for a new connection. */
export function restoreConnection(socket: Socket, client: RespClient): PendingInput | undefined {
  const restore = restorers.get(socket);
  restorers.delete(socket);
  return restore?.(client);
}
