import { ok, RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, EngineUser, RespClient, RespCommand, SessionCommand } from '../../command/command.js';
import { define } from '../../command/define.js';
import { keywordOf } from '../../syntax/arguments.js';
import type { GetCommandTable } from '../evaluate.js';
import { DebugSession } from './session.js';

/** Implements SCRIPT DEBUG. Omit `table` if an external engine holds the data. Throws a `RespError`. */
export function setDebugMode(args: Arguments, client: EngineUser, table?: GetCommandTable): RespReply {
  const mode = keywordOf(args[2]);
  if (!['YES', 'SYNC', 'NO'].includes(mode)) throw new RespError('ERR Use SCRIPT DEBUG YES/SYNC/NO');
  client.debugger = mode === 'NO' ? undefined : new DebugMode(mode === 'SYNC', table);
  // Leave debug mode on so that it rejects scripts: `redis-cli --ldb` ignores this error, and its user expects that
  // nothing is written.
  if (client.debugger && !table) throw unsupportedEngineError();
  return ok;
}

function unsupportedEngineError(): RespError {
  return new RespError('ERR SCRIPT DEBUG is not supported with --engine; connect to the engine directly');
}

/** A client's state after SCRIPT DEBUG. Its next EVAL starts a debug session, which handles all later commands. */
class DebugMode {
  readonly #isSync: boolean;
  readonly #table: GetCommandTable | undefined;
  session: DebugSession | undefined;
  #mayWrite = false;

  constructor(isSync: boolean, table: GetCommandTable | undefined) {
    this.#isSync = isSync;
    this.#table = table;
  }

  /** Returns the command to run instead: a session starter for EVAL, or a debugger command during a session. */
  replace(command: RespCommand | undefined): RespCommand | undefined {
    if (this.session) return this.#mayWrite ? writingRequest : readingRequest;
    if (!command || !/^eval(sha)?(_ro)?$/.test(command.name)) return command;
    if (!startCommands.has(command)) startCommands.set(command, startCommandFor(command));
    return startCommands.get(command);
  }

  begin({ name, kind }: RespCommand, args: Arguments, client: RespClient): Promise<RespReply> {
    if (!this.#table) throw unsupportedEngineError();
    if (name.startsWith('evalsha')) throw new RespError('ERR Please use EVAL instead of EVALSHA for debugging');
    if (client.transaction) {
      client.transaction.isBroken = true;
      throw new RespError('ERR a script cannot be debugged in a transaction');
    }
    this.#mayWrite = this.#isSync && kind !== 'read';
    this.session = new DebugSession(client, this.#isSync, this.#table);
    return this.session.begin(args, kind === 'read');
  }

  close(): void {
    this.session?.close();
  }
}

const modeOf = (client: RespClient): DebugMode => client.debugger as DebugMode;

/** The commands that run instead of EVAL and its variants. They need the same permission. */
const startCommands = new Map<RespCommand, SessionCommand>();

function startCommandFor(command: RespCommand): SessionCommand {
  const run: SessionCommand['run'] = (args, client) => modeOf(client).begin(command, args, client);
  return { ...command, kind: 'session', isImmediate: true, run };
}

/** Debugger commands are counted as SCRIPT calls. Those that may result in a write are held by CLIENT PAUSE WRITE. */
const [readingRequest, writingRequest] = define(
  'scripting',
  (['read', 'write'] as const).map((permission) => ({
    syntax: 'script [argument ...]',
    summary: 'Controls the script being debugged.',
    permission,
    session: (args, client) => modeOf(client).session!.execute(args),
  })),
);
