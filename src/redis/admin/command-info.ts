import { RespError, RespMap, type RespReply, RespSet } from '#protocol/commands';
import type { Arguments, RespCommand } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import { Allowance } from '../node/allowance.ts';
import { replyMemoryBytes, replyOverheadBytes } from '../node/reply-bytes.ts';
import { hasCommand, type RespRole } from '../shared/roles.ts';
import { keywordOf, syntaxError, textOf } from '../syntax/arguments.ts';
import type { Group } from '../syntax/command-spec.ts';
import { argumentsOf } from '../syntax/command-syntax.ts';
import { checkPattern, matches } from '../syntax/glob.ts';
import { flagSet, hasKeys, keySpecsOf, keyUses } from '../syntax/key-specs.ts';
import { subcommandFlags } from '../syntax/subcommand-flags.ts';
import { hasArity } from '../syntax/subcommands.ts';

/** The ACL categories, in the order in which Redis returns them. */
export const categories: readonly string[] = [
  '@keyspace',
  '@read',
  '@write',
  '@set',
  '@sortedset',
  '@list',
  '@hash',
  '@string',
  '@bitmap',
  '@hyperloglog',
  '@geo',
  '@stream',
  '@pubsub',
  '@admin',
  '@fast',
  '@slow',
  '@blocking',
  '@dangerous',
  '@connection',
  '@transaction',
  '@scripting',
];
/** Command groups whose ACL category has a different name. */
const categoryByGroup: Readonly<Partial<Record<Group, string>>> = {
  generic: '@keyspace',
  'sorted-set': '@sortedset',
  transactions: '@transaction',
};

type Categorized = Pick<RespCommand, 'group' | 'flags' | 'categories'>;

/** Derives a command's ACL categories from its group and flags, and adds those that it declares. */
function categoriesOf({ group, flags, categories: extraCategories = [] }: Categorized): readonly string[] {
  const flagNames = new Set(flags.split(' '));
  const found = new Set([...extraCategories, flagNames.has('fast') ? '@fast' : '@slow']);
  // A command without flags, such as a container of subcommands, is not in its group's category.
  const hasGroupCategory = flags !== '' && (group !== 'pubsub' || flagNames.has('pubsub'));
  if (hasGroupCategory) found.add(categoryByGroup[group] ?? `@${group}`);
  if (flagNames.has('admin')) found.add('@admin').add('@dangerous');
  if (flagNames.has('write')) found.add('@write');
  if (flagNames.has('blocking')) found.add('@blocking');
  if (flagNames.has('readonly') && group !== 'scripting') found.add('@read');
  return categories.filter((category) => found.has(category));
}

type Table = ReadonlyMap<string, RespCommand>;

/** A command or subcommand as COMMAND describes it. */
interface CommandDescription
  extends Pick<RespCommand, 'name' | 'arity' | 'flags' | 'group' | 'keys' | 'syntax' | 'summary'> {
  readonly categories: readonly string[];
  readonly subcommands: readonly CommandDescription[];
}

function describe(command: RespCommand): CommandDescription {
  const { name, group, summary, keys } = command;
  const ownCategories = categoriesOf(command);
  if (!command.subcommands) return { ...command, categories: ownCategories, subcommands: [] };
  const subcommands = [...command.subcommands].map(([subcommandName, { arity, syntax }]): CommandDescription => {
    const id = `${name}|${subcommandName}`;
    const details = { name: id, arity, syntax, summary, group, flags: subcommandFlags(name, subcommandName) };
    // COMMAND's subcommands inherit its categories.
    const extraCategories = name === 'command' ? (command.categories ?? []) : [];
    const found = categoriesOf({ ...details, categories: extraCategories });
    return { ...details, categories: found, keys: hasKeys(id) ? keys : undefined, subcommands: [] };
  });
  // Only the subcommands describe the arguments and keys.
  return { ...command, categories: ownCategories, syntax: '', keys: undefined, subcommands };
}

/** One entry of COMMAND INFO. `keys` holds the positions of the first and last key, and the step between keys. */
function infoReply({
  name,
  arity,
  flags,
  keys = [0, 0, 0],
  categories: ownCategories,
  subcommands,
}: CommandDescription): readonly RespReply[] {
  const tips = new RespSet([]);
  return [
    name,
    arity,
    flagSet(flags),
    ...keys,
    flagSet(ownCategories.join(' ')),
    tips,
    keySpecsOf(name),
    new RespSet(subcommands.map(infoReply)),
  ];
}

function docsReply({ name, summary, group, syntax, subcommands }: CommandDescription): readonly [RespReply, RespReply] {
  const details = new RespMap([
    ['summary', summary],
    ['since', '1.0.0'],
    ['group', group],
    ...(subcommands.length === 0 ? [] : [['subcommands', new RespMap(subcommands.map(docsReply))] as const]),
    ...(syntax === '' ? [] : [['arguments', argumentsOf(syntax)] as const]),
  ]);
  return [name, details];
}

/** Lists the commands in a category, given without its `@`. Subcommands are listed in place of their parent. */
export function commandsIn(category: string, table: Table): readonly string[] {
  return [...table.values()]
    .map(describe)
    .flatMap((command) => (command.subcommands.length === 0 ? [command] : command.subcommands))
    .filter((command) => command.categories.includes(`@${category.toLowerCase()}`))
    .map(({ name }) => name);
}

/** `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]` */
function listCommands(args: Arguments, all: readonly CommandDescription[]): RespReply {
  const names = (selected: readonly CommandDescription[]): RespReply => selected.map(({ name }) => name);
  if (args.length === 0) return names(all);
  const [by, kind, value] = args;
  if (args.length !== 3 || keywordOf(by) !== 'FILTERBY') throw syntaxError();
  switch (keywordOf(kind)) {
    case 'MODULE':
      return [];
    case 'ACLCAT':
      return names(all.filter((command) => command.categories.includes(`@${textOf(value!).toLowerCase()}`)));
    case 'PATTERN': {
      checkPattern(value!);
      const pattern = Buffer.from(textOf(value!).toLowerCase());
      return names(all.filter(({ name }) => matches(pattern, Buffer.from(name))));
    }
    default:
      throw syntaxError();
  }
}

/** Extracts the keys and their access flags from a full command line. Throws Redis-compatible errors. */
function extractKeys(args: Arguments, table: Table): NonNullable<ReturnType<typeof keyUses>> {
  const command = args[0] && table.get(textOf(args[0]).toLowerCase());
  // Without a second argument, look up the command's own name, which matches no subcommand.
  const subcommand = command?.subcommands?.get(textOf(args[1] ?? args[0]!).toLowerCase());
  if (!command || (command.subcommands && !subcommand)) throw new RespError('ERR Invalid command specified');
  const name = subcommand ? `${command.name}|${textOf(args[1]!).toLowerCase()}` : command.name;
  if (!hasKeys(name)) throw new RespError('ERR The command has no key arguments');
  if (!hasArity((subcommand ?? command).arity, args))
    throw new RespError('ERR Invalid number of arguments specified for command');
  const uses = keyUses(name, command, args);
  if (uses?.length) return uses;
  if (command.flags.includes('no_mandatory_keys')) return [];
  throw new RespError('ERR Invalid arguments specified for command');
}

/** Memoizes each command's reply and its size. */
function memoize<Reply extends RespReply>(
  toReply: (command: CommandDescription) => Reply,
): (command: CommandDescription) => Sized<Reply> {
  const cache = new WeakMap<CommandDescription, Sized<Reply>>();
  return (command) => {
    if (!cache.has(command)) {
      const reply = toReply(command);
      cache.set(command, { reply, bytes: replyMemoryBytes(reply) });
    }
    return cache.get(command)!;
  };
}

interface Sized<Reply> {
  readonly reply: Reply;
  readonly bytes: number;
}

const cachedInfoReply = memoize(infoReply);
const cachedDocsReply = memoize(docsReply);
const unknownCommand: Sized<undefined> = { reply: undefined, bytes: replyOverheadBytes };

/** Wraps a reply that needs no memory reservation. */
const unmetered = (reply: RespReply): Sized<RespReply> => ({ reply, bytes: 0 });

/**
 * Joins replies and sums their sizes. The size is checked before encoding, because repeating a short command name can
 * produce a huge reply.
 */
function joinReplies<Part>(
  parts: readonly Sized<Part>[],
  join: (parts: readonly Part[]) => RespReply,
): Sized<RespReply> {
  return { reply: join(parts.map(({ reply }) => reply)), bytes: parts.reduce((sum, { bytes }) => sum + bytes, 0) };
}

/** Defines COMMAND. `table` returns all commands. */
export function defineCommandInfo(table: () => Table): Definition {
  let descriptions: readonly CommandDescription[] | undefined;
  const buildReply = (args: Arguments, role: RespRole): Sized<RespReply> => {
    const [, subcommand, ...rest] = args;
    descriptions ??= [...table().values()].map(describe);
    const commands = descriptions.filter(({ name }) => hasCommand(role, name));
    const all = commands.flatMap((command) => [command, ...command.subcommands]);
    const requestedCommands = (): readonly (CommandDescription | undefined)[] => {
      if (rest.length === 0) return commands;
      const byName = new Map(all.map((command) => [command.name, command]));
      return rest.map((name) => byName.get(textOf(name).toLowerCase()));
    };
    switch (keywordOf(subcommand)) {
      case 'COUNT':
        return unmetered(commands.length);
      case 'LIST':
        return unmetered(listCommands(rest, all));
      // COMMAND without a subcommand.
      case '':
      case 'INFO':
        return joinReplies<RespReply>(
          requestedCommands().map((command) => (command ? cachedInfoReply(command) : unknownCommand)),
          (rows) => rows,
        );
      case 'DOCS': {
        const knownCommands = requestedCommands().filter((command) => command !== undefined);
        return joinReplies(knownCommands.map(cachedDocsReply), (pairs) => new RespMap(pairs));
      }
      case 'GETKEYS':
        return unmetered(extractKeys(rest, table()).map(([key]) => key));
      case 'GETKEYSANDFLAGS':
        return unmetered(extractKeys(rest, table()).map(([key, flags]) => [key, flagSet(flags)]));
      default:
        throw new RespError(`ERR unknown subcommand '${textOf(subcommand!)}'. Try COMMAND HELP.`);
    }
  };
  return {
    syntax: 'command [subcommand [argument ...]]',
    subcommands: {
      count: '',
      docs: '[name ...]',
      getkeys: 'name [argument ...]',
      info: '[name ...]',
      getkeysandflags: 'name [argument ...]',
      list: '[FILTERBY (MODULE name | ACLCAT category | PATTERN pattern)]',
    },
    flags: 'loading stale',
    categories: ['@connection'],
    summary: 'Returns the commands of this server.',
    group: 'server',
    permission: 'read',
    session: (args, client) => {
      const { reply, bytes } = buildReply(args, client.role);
      if (bytes === 0) return reply;
      // Reserve memory for the reply before it is encoded.
      return client.openReplyMemory().read(async (admit) => {
        new Allowance(admit).spend(bytes);
        return reply;
      });
    },
    runInScript: (args, { server }) => {
      const { reply, bytes } = buildReply(args, server.role);
      Allowance.current?.spend(bytes);
      return reply;
    },
  };
}
