import { ok, RelayTopic, RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.js';
import { type Definition, define } from '../command/define.js';
import { readOnlySubcommands } from '../command/permissions.js';
import { ownerOf, shareScript, storeScript, waitUntilShared } from '../execution/script-sharing.js';
import { writersOwner } from '../shared/script-cache.js';
import { parseShebang, type Script } from '../shared/scripts.js';
import { keywordOf, textOf } from '../syntax/arguments.js';
import { setDebugMode } from './debug/mode.js';
import { evaluate, type GetCommandTable, parseKeyCount, permissionsFromFlags, type ScriptEntries } from './evaluate.js';

const sha1HexLength = 40;

/** Defines EVAL or EVALSHA, which differ only in how they identify the script. */
function defineEval(
  name: 'eval' | 'evalsha',
  table: GetCommandTable,
  { isReadOnly }: { isReadOnly: boolean },
): Definition {
  const resolveAndShare = (args: Arguments, { server }: ScriptEntries): Script => {
    const script = name === 'eval' ? server.scripts.findOrParse(args[1]!) : server.scripts.get(textOf(args[1]!));
    if (!script) throw new RespError('NOSCRIPT No matching script. Please use EVAL.');
    // Only clients with write access can send EVAL and EVALSHA.
    return isReadOnly ? script : shareScript(script, writersOwner, server);
  };
  // Record the owner, whose memory budget the script counts against, at admission. The client is unknown later, since
  // the leader runs other nodes' transactions.
  const onAdmit = ([, sourceOrDigest]: Arguments, client: RespClient): void => {
    const { server } = client;
    try {
      const script =
        name === 'eval' ? server.scripts.findOrParse(sourceOrDigest!) : server.scripts.get(textOf(sourceOrDigest!));
      if (script) shareScript(script, ownerOf(client), server);
    } catch (error) {
      // The command reports an invalid first line when it runs.
      if (!(error instanceof RespError)) throw error;
    }
  };
  const spec = {
    syntax: `${name}${isReadOnly ? '_ro' : ''} ${name === 'eval' ? 'script' : 'sha1'} numkeys [key ...] [arg ...]`,
    flags: `${isReadOnly ? 'readonly ' : ''}noscript stale skip_monitor no_mandatory_keys movablekeys`,
    summary: name === 'eval' ? 'Runs a script.' : 'Runs a cached script by its SHA-1 digest.',
  };
  const run = (args: Arguments, entries: ScriptEntries, database: number): RespReply => {
    // As in Redis, a digest of the wrong length is reported before an invalid key count.
    const keysEnd = name === 'evalsha' && args[1]!.length !== sha1HexLength ? 3 : 3 + parseKeyCount(args);
    const source = resolveAndShare(args, entries);
    const { flags } = source;
    const permissions = flags ? permissionsFromFlags(flags, isReadOnly) : { isReadOnly, mayExceed: false };
    return evaluate(
      { source, keys: args.slice(3, keysEnd), args: args.slice(keysEnd), permissions },
      entries,
      database,
      table,
    );
  };
  const declaresNoWrites = ([, script]: Arguments, { scripts }: RespServer): boolean => {
    if (name === 'evalsha') return scripts.get(textOf(script!))?.flags?.includes('no-writes') ?? false;
    try {
      return parseShebang(script!).flags?.includes('no-writes') ?? false;
    } catch {
      // An invalid script only returns an error, so it writes nothing.
      return true;
    }
  };
  return isReadOnly ? { ...spec, read: run, onAdmit } : { ...spec, change: run, declaresNoWrites };
}

/** Implements SCRIPT LOAD. Throws a `RespError` for an invalid script. */
function load([, , text]: Arguments, client: RespClient): Script {
  const { scripts } = client.server;
  if (!scripts.cache.find(text!)) scripts.check(scripts.findOrParse(text!));
  return storeScript(text!, ownerOf(client), client.server);
}

/** Runs SCRIPT LOAD before its transaction, so that the other commands can use the script. */
function beforeExec(args: Arguments, client: RespClient): void {
  try {
    if (keywordOf(args[1]) === 'LOAD') load(args, client);
  } catch (error) {
    // The command reports this when it runs.
    if (!(error instanceof RespError)) throw error;
  }
}

function runScriptCommand(args: Arguments, client: RespClient, table: GetCommandTable): RespReply | Promise<RespReply> {
  const { server } = client;
  const { scripts } = server;
  const subcommand = keywordOf(args[1]);
  switch (subcommand) {
    case 'LOAD': {
      const { sha } = load(args, client);
      return waitUntilShared(server).then(() => sha);
    }
    case 'EXISTS':
      return args.slice(2).map((digest) => {
        const found = scripts.get(textOf(digest));
        // Share the script, because the client will now assume that it exists.
        if (found) shareScript(found, ownerOf(client), server);
        return Number(found !== undefined);
      });
    case 'DEBUG':
      return setDebugMode(args, client, table);
    case 'FLUSH':
      if (args.length > 3 || (args.length === 3 && !['SYNC', 'ASYNC'].includes(keywordOf(args[2]))))
        throw new RespError('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
      scripts.cache.clear();
      server.relay.send({ topic: RelayTopic.forgetScripts, parts: [] });
      // Messages arrive in order, so a node that responds to this empty query has flushed its scripts.
      return server.relay.queryAll([]).then(() => ok);
    default:
      // KILL. No other command can run while a script is running, so there is never anything to kill.
      throw new RespError('NOTBUSY No scripts in execution right now.');
  }
}

export function scriptCommands(table: GetCommandTable): readonly RespCommand[] {
  return define('scripting', [
    defineEval('eval', table, { isReadOnly: false }),
    defineEval('evalsha', table, { isReadOnly: false }),
    defineEval('eval', table, { isReadOnly: true }),
    defineEval('evalsha', table, { isReadOnly: true }),
    {
      syntax: 'script',
      subcommands: {
        debug: '(YES | SYNC | NO)',
        exists: 'sha1 ...',
        flush: '[ASYNC | SYNC]',
        kill: '',
        load: 'script',
      },
      summary: 'Stores scripts, which can then be run by their digest.',
      // Read-only clients may load and debug scripts too, since they can run them with EVAL_RO.
      permission: readOnlySubcommands('LOAD', 'EXISTS', 'DEBUG', 'HELP'),
      session: (args, client) => runScriptCommand(args, client, table),
      beforeExec,
    },
  ]);
}
