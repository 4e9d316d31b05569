import { settingName } from '#base';
import { RespError, type RespReply, RespSimple } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.ts';
import { define } from '../command/define.ts';
import { keywordOf, syntaxError } from '../syntax/arguments.ts';

type Caller = Pick<RespClient, 'server'>;

/** Returns LASTSAVE in Unix seconds. Without a backup this is the start time, as in a Redis that has never saved. */
export function lastSaveOf({ clock, startedAtMs }: RespServer, savedAtMs: number | undefined): number {
  return Math.floor((savedAtMs ?? clock.wallMs() - clock.monotonicMs() + startedAtMs) / 1_000);
}

/** Implements BGSAVE. Replies once the backup has accepted the request, without waiting for the upload. */
function backgroundSave(args: Arguments, { server: { backup } }: Caller): RespReply | Promise<RespReply> {
  if (args.length > 2 || (args[1] && keywordOf(args[1]) !== 'SCHEDULE')) throw syntaxError();
  if (!backup)
    throw new RespError(`ERR no backup location is configured; start the node with ${settingName('backup')}`);
  if (backup.isSaving) throw new RespError('ERR Background save already in progress');
  const startedReply = new RespSimple('Background saving started');
  const admission = backup.save();
  return admission ? admission.then(() => startedReply) : startedReply;
}

function lastSave(_: Arguments, { server }: Caller): RespReply | Promise<RespReply> {
  return server.backup?.savedAtMs().then((atMs) => lastSaveOf(server, atMs)) ?? lastSaveOf(server, undefined);
}

export const backupCommands: readonly RespCommand[] = define('server', [
  {
    syntax: 'bgsave [SCHEDULE]',
    flags: 'admin noscript no_async_loading',
    categories: ['@admin', '@dangerous'],
    summary: 'Uploads all writes and a snapshot to the backup, in the background.',
    permission: 'admin',
    session: backgroundSave,
  },
  {
    syntax: 'lastsave',
    flags: 'loading stale fast',
    categories: ['@admin', '@dangerous'],
    summary: 'Returns the time of the latest state in the backup.',
    permission: 'read',
    session: lastSave,
    runInScript: (_, { server }) => lastSaveOf(server, server.backup?.stats().savedAtMs),
  },
]);
