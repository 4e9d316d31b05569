import { noReply, ok, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../../command/command.ts';
import { define } from '../../command/define.ts';
import { keywordOf, requireInteger, syntaxError, textOf } from '../../syntax/arguments.ts';
import { toError } from '../../syntax/errors.ts';
import { type CopyOptions, SyncCopy } from './copy.ts';
import { CopyAbortedError } from './copy-output.ts';

/** Maximum number of concurrent SYNC copies per node. Each can keep an old version of every entry in memory. */
const maxCopies = 2;
/** Error messages quote at most this many characters of an argument. */
const maxQuotedLength = 128;

const requestedOptions = new WeakMap<RespClient, CopyOptions>();
const activeCopies = new WeakMap<RespServer, Map<RespClient, SyncCopy>>();
const startedCounts = new WeakMap<RespServer, number>();

/** Returns the number of SYNC copies that this node has started. */
export function startedCopyCount(server: RespServer): number {
  return startedCounts.get(server) ?? 0;
}

/** Whether the client is receiving a SYNC copy and has unread output. */
export function isBehindWithCopy(client: RespClient): boolean {
  return activeCopies.get(client.server)?.has(client) === true && client.buffered().replies > 0;
}

/** Stores the options for a later SYNC, or handles the replica's ACK. Options that describe the replica are ignored. */
function runReplconf(args: Arguments, client: RespClient): RespReply {
  if (args.length % 2 === 0) throw syntaxError();
  const options = requestedOptions.get(client) ?? {};
  requestedOptions.set(client, options);
  for (let at = 1; at < args.length; at += 2) {
    const name = keywordOf(args[at]);
    const value = args[at + 1]!;
    if (name === 'ACK') {
      activeCopies.get(client.server)?.get(client)?.acknowledge();
      return noReply;
    }
    if (name === 'RDB-ONLY') options.isFileOnly = requireInteger(value) !== 0n;
    else if (name === 'RDB-FILTER-ONLY') {
      const filter = keywordOf(value);
      if (filter !== '' && filter !== 'FUNCTIONS')
        throw new RespError(`ERR Unsupported rdb-filter-only option: ${textOf(value).slice(0, maxQuotedLength)}`);
      options.omitsEntries = true;
      options.omitsFunctions = filter === '';
    } else if (name !== 'CAPA' && name !== 'LISTENING-PORT' && name !== 'IP-ADDRESS')
      throw new RespError(`ERR Unrecognized REPLCONF option: ${textOf(args[at]!).slice(0, maxQuotedLength)}`);
  }
  return ok;
}

/** Starts sending a copy of the data in the background, and closes the connection when that ends. */
function sync(_: Arguments, client: RespClient): RespReply {
  const { server } = client;
  const options = requestedOptions.get(client);
  const copies = activeCopies.get(server) ?? new Map<RespClient, SyncCopy>();
  activeCopies.set(server, copies);
  if (copies.has(client)) return noReply;
  if (server.engine)
    throw new RespError('ERR SYNC is not supported with --engine; copy the data from the external server');
  if (server.serving.isLoading) throw new RespError('LOADING dcache is starting: the node has no data to copy yet');
  if (client.transaction) throw new RespError('ERR Command not allowed inside a transaction');
  if (copies.size >= maxCopies)
    throw new RespError(`ERR this node is already sending ${maxCopies} copies; use another node, or try again later`);
  const copy = new SyncCopy(client, { ...options });
  copies.set(client, copy);
  startedCounts.set(server, startedCopyCount(server) + 1);
  void copy
    .send()
    .catch((error: unknown) => {
      // Unless the copy was aborted, the wait for a leader failed. Nothing has been sent, so an error reply is safe.
      if (!(error instanceof CopyAbortedError)) client.push(toError(error));
      const reason = (error as Error).message;
      // An empty message means that the client disconnected.
      if (reason !== '')
        server.logger.warn(
          { client: client.id, address: client.address, reason },
          'stopped sending a copy of the data',
        );
    })
    .finally(() => {
      copies.delete(client);
      client.end();
    });
  return noReply;
}

export const syncCommands: readonly RespCommand[] = define('server', [
  {
    syntax: 'sync',
    flags: 'admin noscript no_async_loading no_multi',
    categories: ['@admin', '@dangerous'],
    summary: 'Sends all data as an RDB file, and then the keys that change.',
    // Requires write access, because it can double the node's memory.
    permission: 'admin',
    isImmediate: true,
    session: sync,
  },
  {
    syntax: 'replconf [(option value) ...]',
    flags: 'admin noscript loading stale allow_busy',
    categories: ['@admin', '@dangerous'],
    summary: 'Configures what SYNC sends.',
    permission: 'admin',
    session: runReplconf,
  },
]);
