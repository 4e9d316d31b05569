import { RespError } from '#protocol/commands';
import { textOf, wrongArity } from './arguments.ts';
import type { Arguments, CommandSpec } from './command-spec.ts';

export class UnknownSubcommandError extends RespError {
  /** The lowercase subcommand name. */
  readonly subcommand: string;

  constructor(command: string, subcommand: string) {
    super(`ERR unknown subcommand '${subcommand}'. Try ${command.toUpperCase()} HELP.`);
    this.subcommand = subcommand.toLowerCase();
  }
}

/** Whether the argument count, including the command name, is valid. A negative arity, -N, means at least N. */
export function hasArity(arity: number, { length }: Arguments): boolean {
  return arity > 0 ? length === arity : length >= -arity;
}

/** Validates the subcommand's name and argument count. Throws a `RespError`. */
export function checkSubcommand({ name, subcommands }: CommandSpec, args: Arguments): void {
  if (!subcommands || args.length < 2) return;
  const requestedName = textOf(args[1]!);
  const subcommand = subcommands.get(requestedName.toLowerCase());
  if (!subcommand) throw new UnknownSubcommandError(name, requestedName.slice(0, 128));
  if (!hasArity(subcommand.arity, args)) throw wrongArity(`${name}|${requestedName.toLowerCase()}`);
}

/** No subcommand name is longer than this. */
const maxNameBytes = 32;

/** The name of a command with its subcommand, such as `client|list`. */
export function fullName({ name, subcommands }: CommandSpec, args: Arguments): string {
  const first = args[1];
  if (!subcommands || !first || first.length > maxNameBytes) return name;
  const requestedName = textOf(first).toLowerCase();
  return subcommands.has(requestedName) ? `${name}|${requestedName}` : name;
}

/** Redis's generic error for a subcommand with the wrong arguments. */
export function subcommandUsageError([command, subcommand]: Arguments): RespError {
  const name = textOf(subcommand!).slice(0, 128);
  const container = textOf(command!).toUpperCase();
  return new RespError(`ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container} HELP.`);
}
