import { ok, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, EngineUser, RespClient, RespCommand, SessionCommand } from '../../command/command.ts';
import { define } from '../../command/define.ts';
import { keywordOf } from '../../syntax/arguments.ts';
import type { GetCommandTable } from '../evaluate.ts';
import { DebugSession } from './session.ts';

/** Implements SCRIPT DEBUG. Omit `getTable` if an external engine holds the data. Throws a `RespError`. */
export function setDebugMode(args: Arguments, client: EngineUser, getTable?: GetCommandTable): RespReply {
  const mode = keywordOf(args[2]);
  if (!['YES', 'SYNC', 'NO'].includes(mode)) throw new RespError('ERR Use SCRIPT DEBUG YES/SYNC/NO');
  client.debugger = mode === 'NO' ? undefined : new DebugMode(mode === 'SYNC', getTable);
  // Leave debug mode on so that it rejects scripts: `redis-cli --ldb` ignores this error, and its user expects that
  // nothing is written.
  if (client.debugger && !getTable) throw unsupportedEngineError();
  return ok;
}

function unsupportedEngineError(): RespError {
  return new RespError('ERR SCRIPT DEBUG is not supported with --engine; connect to the engine directly');
}

/** A client's state after SCRIPT DEBUG. Its next EVAL starts a debug session, which handles all later commands. */
class DebugMode {
  /** Set by SYNC: the script's writes are applied when it finishes, instead of being discarded. */
  readonly #isSync: boolean;
  readonly #getTable: GetCommandTable | undefined;
  session: DebugSession | undefined;
  /** Whether the session can end by applying writes, so that its debugger commands need write permission. */
  #mayWrite = false;

  constructor(isSync: boolean, getTable: GetCommandTable | undefined) {
    this.#isSync = isSync;
    this.#getTable = getTable;
  }

  /** Returns the command to run instead: a session starter for EVAL, or a debugger command during a session. */
  replace(command: RespCommand | undefined): RespCommand | undefined {
    if (this.session) return this.#mayWrite ? writingDebuggerCommand : readingDebuggerCommand;
    if (!command || !/^eval(sha)?(_ro)?$/.test(command.name)) return command;
    if (!startCommands.has(command)) startCommands.set(command, createStartCommand(command));
    return startCommands.get(command);
  }

  /** Starts a debug session for an EVAL command. Throws a `RespError` if it cannot be debugged. */
  begin({ name, kind }: RespCommand, args: Arguments, client: RespClient): Promise<RespReply> {
    if (!this.#getTable) throw unsupportedEngineError();
    if (name.startsWith('evalsha')) throw new RespError('ERR Please use EVAL instead of EVALSHA for debugging');
    if (client.transaction) {
      client.transaction.isBroken = true;
      throw new RespError('ERR a script cannot be debugged in a transaction');
    }
    const isReadOnly = kind === 'read';
    this.#mayWrite = this.#isSync && !isReadOnly;
    this.session = new DebugSession(client, this.#isSync, this.#getTable);
    return this.session.begin(args, isReadOnly);
  }

  close(): void {
    this.session?.close();
  }
}

const modeOf = (client: RespClient): DebugMode => client.debugger as DebugMode;

/** The commands that run instead of EVAL and its variants. They need the same permission. */
const startCommands = new Map<RespCommand, SessionCommand>();

function createStartCommand(command: RespCommand): SessionCommand {
  const run: SessionCommand['run'] = (args, client) => modeOf(client).begin(command, args, client);
  return { ...command, kind: 'session', isImmediate: true, run };
}

/** Debugger commands are counted as SCRIPT calls. Those that may result in a write are held by CLIENT PAUSE WRITE. */
const [readingDebuggerCommand, writingDebuggerCommand] = define(
  'scripting',
  (['read', 'write'] as const).map((permission) => ({
    syntax: 'script [argument ...]',
    summary: 'Controls the script being debugged.',
    permission,
    session: (args, client) => modeOf(client).session!.execute(args),
  })),
);
