import { RespError } from '#protocol/commands';
import { keywordOf, requireInteger } from '../syntax/arguments.ts';
import type { Arguments, CommandSpec } from '../syntax/command-spec.ts';

/**
 * The kind of Redis server that a port presents itself as. Clients that detect the topology need a single kind. `mixed`
 * is the port shared by all protocols, which acts as all three (docs/design/protocols.md#one-port).
 */
export type RespRole = 'mixed' | 'standalone' | 'cluster' | 'sentinel';

const sentinelCommandNames: ReadonlySet<string> = new Set([
  'acl',
  'auth',
  'client',
  'command',
  'hello',
  'info',
  'ping',
  'quit',
  'role',
  'sentinel',
  'psubscribe',
  'publish',
  'punsubscribe',
  'subscribe',
  'unsubscribe',
]);

/** Returns the value for INFO's `redis_mode` field and HELLO's `mode` field. */
export function modeOf(role: RespRole): string {
  return role === 'mixed' ? 'standalone' : role;
}

/** Whether the command exists on a port with this role. */
export function hasCommand(role: RespRole, name: string): boolean {
  if (role === 'sentinel') return sentinelCommandNames.has(name);
  return name !== 'sentinel' || role === 'mixed';
}

/** Throws a `RespError` for a command that Redis recognizes but rejects in this role. */
export function checkRole(role: RespRole, { name, group }: Pick<CommandSpec, 'name' | 'group'>, args: Arguments): void {
  if (role === 'standalone' && group === 'cluster')
    throw new RespError('ERR This instance has cluster support disabled');
  if (role === 'sentinel' && name === 'publish')
    throw new RespError('ERR Only HELLO messages are accepted by Sentinel instances.');
  if (role !== 'cluster') return;
  if (name === 'move' || name === 'swapdb' || (name === 'select' && requireInteger(args[1]) !== 0n))
    throw new RespError(`ERR ${name.toUpperCase()} is not allowed in cluster mode`);
  if (name !== 'copy') return;
  // Skip the source and destination keys, which could be named DB.
  const dbOptionAt = args.findIndex((arg, index) => index > 2 && keywordOf(arg) === 'DB');
  if (dbOptionAt > 0 && args[dbOptionAt + 1] && requireInteger(args[dbOptionAt + 1]) !== 0n)
    throw new RespError('ERR Copying to another database is not allowed in cluster mode');
}
