import { textOf, word } from '../syntax/arguments.js';
import type { Arguments, RespCommand, Right, RightOf } from './command.js';

/**
 * For a command of which only these subcommands are read-only. All other subcommands need the permission to write, even
 * unknown ones.
 */
export function readOnlySubcommands(...subcommands: readonly string[]): RightOf {
  return (args) => (subcommands.includes(word(args[1])) ? 'read' : 'write');
}

/** The permission that a command needs with these arguments. */
export function rightOf({ right }: RespCommand, args: Arguments): Right {
  return typeof right === 'function' ? right(args) : right;
}

/** The name of a command in an error. As in Redis, it contains the subcommand if the permission depends on it. */
export function nameInError({ name, right }: RespCommand, args: Arguments): string {
  return typeof right === 'function' ? `${name}|${textOf(args[1] ?? new Uint8Array()).toLowerCase()}` : name;
}
