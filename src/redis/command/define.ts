import type { RespReply } from '#protocol/commands';
import { keywordOf } from '../syntax/arguments.ts';
import type { Arguments, CommandSpec, Subcommand } from '../syntax/command-spec.ts';
import { arityOf, keyRangeOf, keysAtOf, parseSyntax } from '../syntax/command-syntax.ts';
import { help } from '../syntax/help.ts';
import { unwrapCount } from './collections.ts';
import type {
  ChangeCommand,
  PermissionResolver,
  ReadCommand,
  ReadHandlers,
  RespCommand,
  SessionCommand,
  WriteCommand,
} from './command.ts';

/** The fields of a command that `define` fills in. */
type DerivedField =
  | 'name'
  | 'kind'
  | 'run'
  | 'permission'
  | 'syntax'
  | 'arity'
  | 'keys'
  | 'keysAt'
  | 'group'
  | 'flags'
  | 'isForScripts'
  | 'runsScript'
  | 'canBlock'
  | 'subcommands';
/** The fields that a definition declares itself. It may also override some derived fields. */
type Declared<Command extends CommandSpec> = Omit<Command, DerivedField> &
  Partial<Pick<CommandSpec, 'arity' | 'keys' | 'keysAt' | 'group' | 'flags'>> & {
    /** The lowercase command name, followed by its arguments. See `CommandSpec.syntax`. */
    readonly syntax: string;
    /** The syntax of each subcommand, keyed by lowercase name. HELP is added automatically. */
    readonly subcommands?: Readonly<Record<string, string>>;
  };

/**
 * A command definition, as written in the command files. The handler's name (`read`, `change`, `session`, or
 * `toCommand` for a write) determines the kind. Other fields are derived from the kind and the syntax. Flags default to
 * `readonly` for reads and `write` for writes and changes. By default, a write replies with the count in the log's
 * reply, such as the number of items added.
 */
export type Definition =
  | (Declared<ReadCommand> & ReadHandlers & { readonly permission?: PermissionResolver })
  | (Omit<Declared<WriteCommand>, 'toReply'> & Partial<Pick<WriteCommand, 'toReply'>>)
  | (Declared<ChangeCommand> & { readonly change: ChangeCommand['run']; readonly permission?: PermissionResolver })
  | (Declared<SessionCommand> & { readonly session: SessionCommand['run'] } & Pick<SessionCommand, 'permission'>);

/** Turns a group's definitions into commands by filling in the derived fields. */
export function define(group: CommandSpec['group'], definitions: readonly Definition[]): readonly RespCommand[] {
  return definitions.map((definition) => withUniformShape(completeDefinition(group, definition)));
}

type Field = keyof ReadCommand | keyof WriteCommand | keyof ChangeCommand | keyof SessionCommand;

/** The fields of all command kinds. Only the keys matter: the type ensures that none is missing. */
const allFields: Readonly<Record<Field, 0>> = {
  name: 0,
  kind: 0,
  permission: 0,
  syntax: 0,
  arity: 0,
  keys: 0,
  keysAt: 0,
  summary: 0,
  group: 0,
  flags: 0,
  isForScripts: 0,
  runsScript: 0,
  canBlock: 0,
  categories: 0,
  subcommands: 0,
  run: 0,
  isLong: 0,
  toPlan: 0,
  runInSteps: 0,
  list: 0,
  combine: 0,
  toCommand: 0,
  divide: 0,
  toReply: 0,
  isPop: 0,
  fallbackFor: 0,
  replaceCollection: 0,
  runRound: 0,
  hasRounds: 0,
  asRead: 0,
  asWrite: 0,
  isImmediate: 0,
  outlivesClient: 0,
  declaresNoWrites: 0,
  isForSubscribers: 0,
  runInScript: 0,
  onAdmit: 0,
  beforeExec: 0,
  toMessage: 0,
};

/**
 * Derives `isForScripts`, `runsScript` and `canBlock`, and gives all commands the same fields in the same order, so
 * that V8's property accesses stay monomorphic.
 */
function withUniformShape(command: RespCommand): RespCommand {
  const { group, flags } = command;
  const derivedFields = {
    isForScripts: group !== 'scripting' && !flags.includes('noscript'),
    runsScript: group === 'scripting' && command.kind !== 'session' && !command.subcommands,
    canBlock: flags.includes('blocking'),
  };
  const values: Partial<Record<string, unknown>> = { ...command, ...derivedFields };
  // Copy the object to get V8's fast properties, which `fromEntries` does not produce for this many fields.
  return {
    ...Object.fromEntries(Object.keys(allFields).map((field) => [field, values[field]])),
  } as unknown as RespCommand;
}

/** Derives a command's kind, handler and defaults from its definition. */
function kindDefaultsOf(definition: Definition): Pick<RespCommand, 'kind' | 'permission' | 'flags'> & {
  readonly run?: unknown;
  readonly toReply?: WriteCommand['toReply'];
} {
  if ('read' in definition) return { kind: 'read', run: definition.read, permission: 'read', flags: 'readonly' };
  if ('session' in definition) return { kind: 'session', run: definition.session, permission: 'admin', flags: '' };
  if ('change' in definition) return { kind: 'change', run: definition.change, permission: 'write', flags: 'write' };
  return { kind: 'write', toReply: unwrapCount, permission: 'write', flags: 'write' };
}

function completeDefinition(group: CommandSpec['group'], definition: Definition): RespCommand {
  const { subcommands } = definition;
  // Split the syntax at its first space.
  const [, name = '', argumentSyntax = ''] = /^(\S+)(?: (.*))?$/.exec(definition.syntax) ?? [];
  const syntax = subcommands && argumentSyntax === '' ? 'subcommand [argument ...]' : argumentSyntax;
  const parts = parseSyntax(syntax);
  const command = {
    group,
    ...kindDefaultsOf(definition),
    // Subcommands have their own flags.
    ...(subcommands && { flags: '' }),
    arity: arityOf(parts),
    keys: keyRangeOf(parts),
    keysAt: keysAtOf(parts),
    ...definition,
    name,
    syntax,
    subcommands: undefined,
  } as RespCommand;
  return subcommands ? withHelp(command, subcommands) : command;
}

/** Adds the subcommands and HELP, which lists them. */
function withHelp(command: RespCommand, syntaxByName: Readonly<Record<string, string>>): RespCommand {
  const subcommands = new Map<string, Subcommand>();
  const sortedByName = Object.entries({ ...syntaxByName, help: '' }).sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [name, syntax] of sortedByName) {
    const arity = arityOf(parseSyntax(syntax));
    // Count the subcommand's name too. A negative arity is a minimum, so it grows downwards.
    subcommands.set(name, { syntax, arity: arity < 0 ? arity - 1 : arity + 1 });
  }
  const { run } = command as unknown as { readonly run: (args: Arguments, ...rest: unknown[]) => RespReply };
  return {
    ...command,
    subcommands,
    run: (args: Arguments, ...rest: unknown[]) =>
      keywordOf(args[1]) === 'HELP' ? help(command.name, subcommands) : run(args, ...rest),
  } as unknown as RespCommand;
}
