import {
  clientCommands,
  clientFlags,
  commandHabits,
  equivalentsOf,
  flagHabits,
  flagsAsCommands,
  serverCommands,
} from './habits.ts';
import { closestName } from './similar.ts';

/** The parts of a `commander` command that these functions use. */
export interface ParsedCommand {
  name(): string;
  readonly options: readonly { readonly long?: string | undefined; readonly required: boolean }[];
  readonly commands: readonly ParsedCommand[];
}

const valueAdvice = 'if it is a key or a value, put -- before it';

const optionsOf = ({ options, commands }: ParsedCommand): ParsedCommand['options'] => [
  ...options,
  ...commands.flatMap(optionsOf),
];

/**
 * Improves `commander`'s suggestion for an unknown flag that comes from Redis, etcd or another dcache program. Other
 * errors are returned unchanged. `serverFlags` names the server's flags, if the caller knows them.
 */
export function withFlagAdvice(error: string, program: ParsedCommand, serverFlags: readonly string[] = []): string {
  // Capture the error's first line, and the flag without any `=value`.
  const [errorLine, flag] = /^error: unknown option '(-[^'=]*)[^\n]*/.exec(error) ?? [];
  if (flag === undefined) return error;
  const name = flag.replace(/^--?/, '');
  const supportedFlags = optionsOf(program).map(({ long }) => long);
  const equivalentFlag = equivalentsOf(flagHabits, name).find((equivalent) =>
    supportedFlags.includes(`--${equivalent.split('=')[0]}`),
  );
  const isClient = program.name() === 'dcache-client';
  if (equivalentFlag) return `${errorLine}; use --${equivalentFlag}\n`;
  const usage = flagsAsCommands.find(([theirs]) => theirs.split(' ').includes(name))?.[1];
  if (isClient && usage) return `${errorLine}; use the command ${usage}\n`;
  if (supportedFlags.includes(`--${name}`)) return `${errorLine}; it belongs to another command, see --help\n`;
  if (serverFlags.includes(name)) return `${errorLine}; it is a server flag: dcache --${name}\n`;
  if (!isClient && clientFlags.includes(name)) return `${errorLine}; it is a dcache-client flag\n`;
  if (isClient && !flag.startsWith('--')) return `${errorLine}; ${valueAdvice}\n`;
  return error;
}

/** Suggests one of this command's flags for an extra argument, such as `EX` in Redis's `SET`. */
export function suggestFlagForArgument(word: string, { options }: ParsedCommand): string | undefined {
  // A stray integer was probably meant as the amount of an increment.
  const names = /^[-+]?\d+$/.test(word) ? ['by'] : equivalentsOf(flagHabits, word.toLowerCase());
  const flags = names.map((name) => `--${name}`);
  return flags.find((flag) => options.some(({ long }) => long === flag));
}

/** Returns advice for an unknown `dcache-client` command. */
export function clientCommandAdvice(word: string): string {
  const lower = word.toLowerCase();
  if (serverCommands.includes(word)) return `it is a server command: dcache ${word}`;
  if (lower === 'help' || lower === 'version') return `use --${lower}`;
  const suggestion = equivalentsOf(commandHabits, lower)[0] ?? closestName(lower, [...clientCommands, 'completion']);
  if (suggestion === undefined)
    return 'see --help; to run a Redis command, prefix it with redis: dcache-client redis HGETALL key';
  return `did you mean ${suggestion}?`;
}

/** Returns advice for an unknown `dcache` command, or undefined if there is no suggestion. */
export function serverCommandAdvice(word: string): string | undefined {
  const lower = word.toLowerCase();
  const clientCommand = clientCommands.includes(lower) ? lower : equivalentsOf(commandHabits, lower)[0];
  if (clientCommand) return `it is a client command: dcache-client ${clientCommand}`;
  if (lower === 'help' || lower === 'version') return `use --${lower}`;
  if (['start', 'serve', 'server'].includes(lower)) return 'to start a server, run dcache --bootstrap';
  const hasFileExtension = /\.\w+$/.test(word);
  return hasFileExtension ? 'to load a configuration file, use --conf' : undefined;
}

/**
 * Returns an error message if a help or version flag was probably meant as something else, such as `-h HOST` from
 * `redis-cli`. The program would otherwise do nothing and exit with code 0. `commands` lists the commands that the
 * program parses without `commander`.
 */
export function detectMisusedHelpFlag(
  args: readonly string[],
  program: ParsedCommand,
  commands: readonly string[] = [],
): string | undefined {
  const leadingArgs = args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
  // In `commander`, `required` means that the flag takes a value.
  const valueFlags = optionsOf(program).flatMap(({ long, required }) => (required ? long : []));
  // Skip the values of flags.
  const words = leadingArgs.filter((_, at) => !valueFlags.includes(leadingArgs[at - 1] ?? ''));
  const flag = words.find((word) => ['-h', '--help', '-V', '--version'].includes(word));
  const names = [...commands, ...program.commands.map((command) => command.name())];
  // With nothing but flags and command names, the user really wants the help or the version.
  if (flag === undefined || words.every((word) => word.startsWith('-') || names.includes(word))) return undefined;
  const addressFlag = equivalentsOf(flagHabits, 'h').find((equivalent) => valueFlags.includes(`--${equivalent}`));
  const topic = /^-(h|-help)$/.test(flag) ? 'help' : 'version';
  const error = `error: ${flag} only shows the ${topic}, so nothing was done`;
  if (flag === '-h' && addressFlag && leadingArgs.at(-1) !== flag)
    return `${error}; to set the address, use --${addressFlag}`;
  return program.name() === 'dcache-client' ? `${error}; ${valueAdvice}` : error;
}
