import type { Command } from 'commander';
import { detectMisusedHelpFlag } from '#base';

/**
 * Returns the arguments in the form that Commander expects. Throws a `CommanderError` after it has printed an error.
 */
export function normalizeArguments(args: readonly string[], program: Command): string[] {
  const normalized = withDoubleDashFlags(withLiteralRedisCommand(args, program), program);
  const mistake = detectMisusedHelpFlag(normalized, program);
  if (mistake) program.error(mistake);
  return normalized;
}

/** Puts `--` before a Redis command, because its arguments can look like flags, as `-1` and `-inf` do. */
function withLiteralRedisCommand(args: readonly string[], program: Command): readonly string[] {
  const { options } = program;
  let hasSeenRedis = false;
  for (let index = 0; index < args.length && args[index] !== '--'; index++) {
    const arg = args[index]!;
    // Commander's `required` means that the flag takes a value.
    const takesValue = options.some(({ long, required }) => required && (long === arg || long === `-${arg}`));
    if (takesValue) index++;
    else if (arg.startsWith('-')) continue;
    else if (hasSeenRedis) {
      rejectFlags(args.slice(index), program);
      return args.toSpliced(index, 0, '--');
    } else if (arg === 'redis') hasSeenRedis = true;
    else break;
  }
  return args;
}

/** Rejects this program's flags after a Redis command. In `redis DEL key --db 1`, the flag could also be a key. */
function rejectFlags(words: readonly string[], program: Command): void {
  const flags = ['--help', '-h', ...program.options.map(({ long }) => long)];
  const flag = words
    .map((word) => word.split('=')[0])
    .find((name) => name?.startsWith('-') && (flags.includes(name) || flags.includes(`-${name}`)));
  if (flag)
    program.error(
      `error: ${flag} follows the Redis command, so nothing was sent; move it before ${words[0]}, or write redis -- ${words[0]} … if it is an argument`,
    );
}

/**
 * Rewrites long flags that have one dash, such as `-addr`, to have two. Leaves the values of flags and the arguments
 * after `--` unchanged.
 */
function withDoubleDashFlags(args: readonly string[], program: Command): string[] {
  const options = [program, ...program.commands].flatMap((command) => command.options);
  const result = [...args];
  for (let at = 0; at < args.length && args[at] !== '--'; at++) {
    const arg = args[at]!;
    const long = arg.split('=')[0]!.replace(/^--?/, '--');
    const option = arg.startsWith('-') ? options.find((candidate) => candidate.long === long) : undefined;
    if (option || arg === '-help') result[at] = arg.replace(/^--?/, '--');
    // Skip the flag's value. Commander's `required` means that the flag takes a value.
    if (option?.required && !arg.includes('=')) at++;
  }
  return result;
}
