import {
  clientCommands,
  clientFlags,
  commandHabits,
  flagHabits,
  flagsAsCommands,
  oursFor,
  serverCommands,
  serverFlags,
} from './habits.js';
import { similar } from './similar.js';

/** What these functions need of a command of the library `commander`. */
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

/** Replaces the guess of `commander` for an unknown flag if the flag is a habit, or belongs to another program. Other errors stay. */
export function withFlagAdvice(error: string, program: ParsedCommand): string {
  const [unknown, flag] = /^error: unknown option '(-[^'=]*)[^\n]*/.exec(error) ?? [];
  if (flag === undefined) return error;
  const name = flag.replace(/^--?/, '');
  const own = optionsOf(program).map(({ long }) => long);
  const ours = oursFor(flagHabits, name).find((one) => own.includes(`--${one.split('=')[0]}`));
  const isClient = program.name() === 'dcache-client';
  if (ours) return `${unknown}; use --${ours}\n`;
  const usage = flagsAsCommands.find(([theirs]) => theirs.split(' ').includes(name))?.[1];
  if (isClient && usage) return `${unknown}; use the command ${usage}\n`;
  if (own.includes(`--${name}`)) return `${unknown}; it belongs to another command, see --help\n`;
  if (program.name() !== 'dcache' && serverFlags.includes(name))
    return `${unknown}; it is a flag of the server: dcache --${name}\n`;
  if (!isClient && clientFlags.includes(name)) return `${unknown}; it is a flag of dcache-client\n`;
  if (isClient && !flag.startsWith('--')) return `${unknown}; ${valueAdvice}\n`;
  return error;
}

/** For an argument too many, such as the `EX` of Redis's `SET`: the flag of this command for the same purpose, if any. */
export function flagForWord(word: string, { options }: ParsedCommand): string | undefined {
  const flags = (/^[-+]?\d+$/.test(word) ? ['by'] : oursFor(flagHabits, word.toLowerCase())).map((name) => `--${name}`);
  return flags.find((flag) => options.some(({ long }) => long === flag));
}

/** Says which command does what the user of `dcache-client` probably wants. */
export function clientCommandAdvice(word: string): string {
  const lower = word.toLowerCase();
  if (serverCommands.includes(word)) return `it is a command of the server: dcache ${word}`;
  if (lower === 'help' || lower === 'version') return `use --${lower}`;
  const meant = oursFor(commandHabits, lower)[0] ?? similar(lower, [...clientCommands, 'completion']);
  if (meant === undefined) return 'see --help; a Redis command follows redis, as in: dcache-client redis HGETALL key';
  return `did you mean ${meant}?`;
}

/** The same for `dcache`. Undefined if the word suggests nothing. */
export function serverCommandAdvice(word: string): string | undefined {
  const lower = word.toLowerCase();
  const ofClient = clientCommands.includes(lower) ? lower : oursFor(commandHabits, lower)[0];
  if (ofClient) return `dcache starts servers, and the client does this: dcache-client ${ofClient}`;
  if (lower === 'help' || lower === 'version') return `use --${lower}`;
  if (['start', 'serve', 'server'].includes(lower)) return 'dcache --bootstrap starts a server';
  return /\.\w+$/.test(word) ? 'a configuration file follows --conf' : undefined;
}

/**
 * The help and the version end a program with exit code 0. That is wrong if the user has asked for more, as with the `-h HOST` of
 * `redis-cli`. Returns the error for such arguments. `commands` are those that the program reads by itself.
 */
export function helpMistake(
  args: readonly string[],
  program: ParsedCommand,
  commands: readonly string[] = [],
): string | undefined {
  const own = args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
  const valueFlags = optionsOf(program).flatMap(({ long, required }) => (required ? long : []));
  const words = own.filter((_, at) => !valueFlags.includes(own[at - 1] ?? ''));
  const flag = words.find((word) => ['-h', '--help', '-V', '--version'].includes(word));
  const names = [...commands, ...program.commands.map((one) => one.name())];
  if (flag === undefined || words.every((word) => word.startsWith('-') || names.includes(word))) return undefined;
  const address = oursFor(flagHabits, 'h').find((one) => valueFlags.includes(`--${one}`));
  const shows = /^-(h|-help)$/.test(flag) ? 'help' : 'version';
  const error = `error: ${flag} only shows the ${shows}, so nothing was done`;
  if (flag === '-h' && address && own.at(-1) !== flag) return `${error}; the address follows --${address}`;
  return program.name() === 'dcache-client' ? `${error}; ${valueAdvice}` : error;
}
