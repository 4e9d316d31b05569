import { type RespReply, RespSimple } from '#protocol/commands';
import type { Subcommand } from './command-spec.ts';

/** Builds the reply to a command's HELP subcommand, in Redis's format. */
export function help(command: string, subcommands: ReadonlyMap<string, Subcommand>): RespReply {
  const lines = [...subcommands].map(([name, { syntax }]) => `${name.toUpperCase()} ${syntax}`.trim());
  return [`${command.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`, ...lines].map(
    (line) => new RespSimple(line),
  );
}
