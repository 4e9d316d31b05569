import { keywordOf, textOf } from '../syntax/arguments.js';
import type { Arguments, Permission, PermissionResolver, RespCommand } from './command.js';

/** Returns a resolver that requires read permission for these subcommands, and write permission for any other. */
export function readOnlySubcommands(...subcommands: readonly string[]): PermissionResolver {
  return (args) => (subcommands.includes(keywordOf(args[1])) ? 'read' : 'write');
}

/** The permission that a command needs with these arguments. */
export function requiredPermission({ permission }: RespCommand, args: Arguments): Permission {
  return typeof permission === 'function' ? permission(args) : permission;
}

/** The command name for error messages. As in Redis, it includes the subcommand if the permission depends on it. */
export function nameInError({ name, permission }: RespCommand, args: Arguments): string {
  return typeof permission === 'function' ? `${name}|${textOf(args[1] ?? new Uint8Array()).toLowerCase()}` : name;
}
