import { settingName } from '#base';
import { allows, DcacheError, RespError } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { nameInError, requiredPermission } from '../command/permissions.ts';
import { checkRole, hasCommand } from '../shared/roles.ts';
import { UnknownCommandError } from '../shared/unknown-commands.ts';
import { textOf } from '../syntax/arguments.ts';
import { isolatedError } from '../syntax/errors.ts';
import { keysIn } from '../syntax/key-places.ts';
import { checkSubcommand, fullName, hasArity } from '../syntax/subcommands.ts';
import { isEmbeddedStandby } from './outage-rules.ts';
import { checkRedirect } from './redirects.ts';

/**
 * Maximum number of keys in a command, or arguments in a session command, since these are processed in one event loop
 * turn (docs/design/commands.md#large-commands).
 */
const maxCount = 200_000;
/** The error for an unknown command quotes at most this many characters of its name, and of its arguments. */
const maxQuotedLength = 128;
/** Each quoted argument takes at least three characters. */
const maxQuotedArguments = Math.floor(maxQuotedLength / 3);

/** Quotes the arguments of an unknown command. As in Redis, each argument ends at its first NUL byte. */
function quoteFirstArguments(args: Arguments): string {
  return args
    .slice(1, 1 + maxQuotedArguments)
    .map((arg) => `'${textOf(arg.subarray(0, maxQuotedLength)).split('\0', 1)[0]}' `)
    .join('')
    .slice(0, maxQuotedLength);
}

/** Throws a `RespError` if a command exceeds `maxCount`. Writes, scripts and incremental reads are exempt. */
function checkCount(command: RespCommand, args: Arguments): void {
  if (command.kind === 'write' || command.group === 'scripting' || (command.kind === 'read' && command.runInSteps))
    return;
  const noun = command.kind === 'session' ? 'arguments' : 'keys';
  const items = command.kind === 'session' ? args.slice(1) : (keysIn(command, args) ?? []);
  // XREAD takes two arguments per stream: the key and an ID.
  const limit = command.name === 'xread' ? maxCount / 2 : maxCount;
  if (items.length > limit)
    throw new RespError(
      `ERR '${command.name}' accepts at most ${limit} ${noun}, because a larger command would block the node; split the command`,
    );
}

/** Describes an administrative command for the log. Of its arguments, only the name of a setting is safe to show. */
function describeAction(command: RespCommand, args: Arguments): string {
  const name = fullName(command, args);
  return name === 'config|set' && args[2] ? `${name} ${textOf(args[2].subarray(0, maxQuotedLength))}` : name;
}

/** Loading counts because an engine never evicts a loaded script, and evicts keys to make room for it. */
function runsOrLoadsScript(command: RespCommand, args: Arguments): boolean {
  return command.runsScript || (command.name === 'script' && fullName(command, args) === 'script|load');
}

/** Whether a command needs a loaded cache. Includes PING, which clients and health checks use to test readiness. */
function needsData({ kind, group, name }: RespCommand): boolean {
  return kind !== 'session' || group === 'scripting' || name === 'ping';
}

/** Whether a command requires this node to be connected to the serving cluster. */
export function needsCluster(command: RespCommand): boolean {
  return needsData(command) || isPublish(command) || command.name === 'exec' || command.name === 'watch';
}

export const isPublish = ({ name }: RespCommand): boolean => name === 'publish' || name === 'spublish';

/**
 * Throws if a node that is cut off from its cluster must reject the command. If the node is merely leaderless, most
 * commands are allowed: they wait for a leader or read at the `local` consistency level.
 */
function checkAvailable(command: RespCommand, { server, transaction }: RespClient): void {
  // On an embedded standby node, `dispatch` replies that the message had no receivers.
  if (isPublish(command) && !transaction && isEmbeddedStandby(server)) return;
  // `reason` is undefined if the node is merely leaderless or stuck.
  const { reason } = server.serving.availability;
  if (command.name === 'ping')
    throw reason === undefined ? isolatedError(server.serving.stuckReason) : new RespError(`CLUSTERDOWN ${reason}`);
  // A message that bypasses the leader would silently miss subscribers on other nodes.
  if (reason === undefined && isPublish(command) && !server.publisher.usesStream) throw isolatedError();
  if (reason !== undefined && needsCluster(command)) throw new DcacheError('not-ready', reason);
}

/**
 * Checks whether this client may run the command now, and returns the command. Every command is checked here before it
 * runs or is queued, even if an engine (an external server) will run it. Also counts unknown commands, disconnects a
 * client that sends HTTP, and calls a read's `onAdmit`. Throws a `RespError` or a `DcacheError`.
 */
export function admitCommand(command: RespCommand | undefined, args: Arguments, client: RespClient): RespCommand {
  const { access } = client;
  if (!command || !hasCommand(client.role, command.name)) {
    const name = textOf(args[0]!).slice(0, maxQuotedLength);
    // A web page can make a browser send an HTTP request to this port. Its headers and body must not run as commands.
    if (/^(post|host:)$/i.test(name)) {
      client.end();
      throw new RespError(`ERR this server does not accept HTTP; start it with ${settingName('http')}`);
    }
    client.server.unknownCommands.add(name, client.usage);
    throw new UnknownCommandError(
      `ERR unknown command '${name}', with args beginning with: ${quoteFirstArguments(args)}`,
    );
  }
  if (!hasArity(command.arity, args))
    throw new RespError(`ERR wrong number of arguments for '${command.name}' command`);
  const permission = requiredPermission(command, args);
  if (access === undefined && permission !== 'none') throw new RespError('NOAUTH Authentication required.');
  const isForSubscribers = command.kind === 'session' && command.isForSubscribers;
  if (client.writer.version === 2 && client.isSubscribed && !isForSubscribers)
    throw new RespError(
      `ERR Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
    );
  if (permission !== 'none' && !allows(access, permission))
    throw new RespError(`NOPERM this user has no permissions to run the '${nameInError(command, args)}' command`);
  if (client.server.engine && access !== 'admin' && runsOrLoadsScript(command, args))
    throw new RespError(
      'NOPERM with --engine, scripts require role=admin, because they run with all permissions of the engine user',
    );
  // A replica sends REPLCONF every second, after the SYNC that was logged.
  if (permission === 'admin' && command.name !== 'replconf')
    client.server.metrics.logAction(describeAction(command, args), client.usage);
  if (command.kind !== 'session' && client.server.monitors.has(client))
    throw new RespError("ERR Replica can't interact with the keyspace");
  if (!client.server.checkReadiness() && needsData(command))
    throw new RespError(
      `LOADING dcache is starting: ${client.server.whyLoading() ?? 'the node has not joined its cluster yet, or is waiting for a leader'}`,
    );
  if (client.server.serving.rules.isDown) checkAvailable(command, client);
  if (client.role !== 'mixed') checkRole(client.role, command, args);
  if (client.role === 'cluster') checkRedirect(command, args, client);
  // An engine may support more subcommands, so let it check them. In a transaction, its error would come too late.
  if (client.transaction || !client.server.engine?.handles(command)) checkSubcommand(command, args);
  if (args.length > maxCount) checkCount(command, args);
  if (command.kind === 'read' && !client.server.engine) command.onAdmit?.(args, client);
  return command;
}
