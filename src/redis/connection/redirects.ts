/*
 * Redirects Redis Cluster clients to the leader while this node is draining. Some libraries, such as go-redis, reload
 * the topology after `MOVED`, but not after a refused connection.
 */

import { RespError, slotOf } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.ts';
import { endpointsOf } from '../shared/topology.ts';
import { firstKey } from '../syntax/key-places.ts';

/**
 * Updates the redirect target, and redirects blocked clients to it. Call periodically while draining. Without another
 * leader, this node keeps serving.
 */
export function updateSuccessor(server: RespServer): void {
  const [{ isSelf, host, port }] = endpointsOf(server, 'cluster');
  server.successor = isSelf ? undefined : `${host}:${port}`;
  for (const client of server.clients.values()) {
    const target = client.waiting && redirectTargetOf(client);
    if (target) client.waiting?.unblock(movedError(client.blockedSlot, target));
  }
}

/**
 * Call when input arrives and all earlier commands are admitted. Redirects start only at this point, because a client
 * cannot retry a pipeline that has partly run.
 */
export function updateRedirect(client: RespClient): void {
  if (!client.transaction) client.redirect = redirectTargetOf(client);
}

/**
 * Throws `MOVED` if the client must send this command to another node. Also records what a later redirect needs:
 * whether the client has sent INFO, and the slot of a blocking command.
 */
export function checkRedirect(command: RespCommand, args: Arguments, client: RespClient): void {
  const { redirect } = client;
  if (command.name === 'info') client.hasSentInfo = true;
  const key = redirect !== undefined || command.canBlock ? firstKey(command, args) : undefined;
  if (!key) return;
  if (command.canBlock) client.blockedSlot = slotOf(key);
  if (redirect === undefined || command.group === 'pubsub') return;
  // This node is still listed as a replica, so a client that reads from replicas would come back.
  if (client.readsFromReplica && command.kind === 'read') return;
  throw movedError(slotOf(key), redirect);
}

function redirectTargetOf(client: RespClient): string | undefined {
  const { role, watched, server } = client;
  // On another node, the transaction would run without its WATCH.
  return server.successor && role === 'cluster' && watched.size === 0 && followsRedirects(client)
    ? server.successor
    : undefined;
}

/**
 * Whether the client's library can safely be redirected. Of the libraries that identify themselves, only go-redis is
 * known to follow `MOVED` for all requests. In ioredis and node-redis, `MOVED` fails transactions and pipelines. Older
 * ioredis versions send no name, but can be recognized because they start with INFO.
 */
function followsRedirects({ libraryName, hasSentInfo }: RespClient): boolean {
  return libraryName ? libraryName.startsWith('go-redis') : !hasSentInfo;
}

function movedError(slot: number, target: string): RespError {
  return new RespError(`MOVED ${slot} ${target}`);
}
