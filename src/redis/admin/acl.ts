import { randomBytes } from 'node:crypto';
import { settingAdvice } from '#base';
import { ok, RespError, RespMap, type RespReply, RespSet } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import { mayRun, nameInError, readOnlySubcommands } from '../command/permissions.ts';
import { keywordOf, requireInteger, textOf, wrongArity } from '../syntax/arguments.ts';
import { checkSubcommand, hasArity } from '../syntax/subcommands.ts';
import { categories, commandsIn } from './command-info.ts';

type Table = ReadonlyMap<string, RespCommand>;

/** The user name reported for every client. Permissions depend on the client's token, not on a user. */
const onlyUser = 'default';
/** Maximum length of a generated password, in bits. */
const maxPasswordBits = 4_096;
const defaultPasswordBits = 256n;
const bitsPerHexDigit = 4;

const usersNotSupported = (): RespError =>
  new RespError(
    `ERR this server has tokens instead of users. ${settingAdvice(
      'auth-token-file',
      (name) => `Edit the ${name} file on each node; changes take effect within two seconds`,
      'The only token is the configured secret; use it as the password',
    )}`,
  );

/** Lists the commands that a role may not run. Subcommands are written as `command|subcommand`. */
function forbiddenCommands(role: RespClient['access'], table: Table): readonly string[] {
  return [...table.values()].flatMap((command) => {
    // If the permission depends on the arguments, test each subcommand. Otherwise, test once with an empty argument.
    const names = typeof command.permission === 'function' ? [...(command.subcommands?.keys() ?? [])] : [''];
    return names
      .map((name) => [command.name, name].map((part) => Buffer.from(part)))
      .filter((args) => !mayRun(role, command, args))
      .map((args) => nameInError(command, args));
  });
}

/** Describes a client's permissions in ACL rule syntax. */
function rulesOf({ access }: RespClient, table: Table): string {
  return ['+@all', ...forbiddenCommands(access, table).map((name) => `-${name}`)].join(' ');
}

function userFlags({ server }: RespClient): string[] {
  return server.authorize ? ['on'] : ['on', 'nopass'];
}

function describeUser(client: RespClient, table: Table): RespReply {
  return new RespMap([
    ['flags', new RespSet(userFlags(client))],
    // A client cannot read tokens, not even its own.
    ['passwords', []],
    ['commands', rulesOf(client, table)],
    ['keys', '~*'],
    ['channels', '&*'],
    ['selectors', []],
  ]);
}

/** Implements ACL DRYRUN. Replies OK if this client may run the command, and otherwise with the reason. */
function dryRun([, , name, requested, ...rest]: Arguments, { access }: RespClient, table: Table): RespReply {
  if (textOf(name!) !== onlyUser) throw new RespError(`ERR User '${textOf(name!)}' not found`);
  const command = table.get(textOf(requested!).toLowerCase());
  if (!command) throw new RespError(`ERR Command '${textOf(requested!)}' not found`);
  const args = [requested!, ...rest];
  if (!hasArity(command.arity, args)) throw wrongArity(command.name);
  checkSubcommand(command, args);
  if (mayRun(access, command, args)) return ok;
  return `This user has no permissions to run the '${nameInError(command, args)}' command`;
}

function generatePassword(bits: Uint8Array | undefined): string {
  const bitCount = bits ? requireInteger(bits) : defaultPasswordBits;
  if (bitCount <= 0n || bitCount > maxPasswordBits)
    throw new RespError(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${maxPasswordBits}`,
    );
  const digits = Math.ceil(Number(bitCount) / bitsPerHexDigit);
  return randomBytes(Math.ceil(digits / 2))
    .toString('hex')
    .slice(0, digits);
}

/** Defines ACL, which describes the calling client's permissions. `table` returns all commands. */
export function aclCommand(table: () => Table): Definition {
  return {
    syntax: 'acl',
    subcommands: {
      cat: '[category]',
      deluser: 'username ...',
      dryrun: 'username command [arg ...]',
      genpass: '[bits]',
      getuser: 'username',
      list: '',
      load: '',
      log: '[count | RESET]',
      save: '',
      setuser: 'username [rule ...]',
      users: '',
      whoami: '',
    },
    summary: 'Returns the permissions of the client.',
    permission: readOnlySubcommands('CAT', 'DRYRUN', 'GENPASS', 'GETUSER', 'HELP', 'LIST', 'LOG', 'USERS', 'WHOAMI'),
    session: (args, client) => {
      const [, subcommand, argument] = args;
      switch (keywordOf(subcommand)) {
        case 'WHOAMI':
          return onlyUser;
        case 'USERS':
          return [onlyUser];
        case 'LIST':
          return [['user', onlyUser, ...userFlags(client), '~*', '&*', rulesOf(client, table())].join(' ')];
        case 'GETUSER':
          return textOf(argument!) === onlyUser ? describeUser(client, table()) : undefined;
        case 'DRYRUN':
          return dryRun(args, client, table());
        case 'GENPASS':
          return generatePassword(argument);
        case 'CAT': {
          if (!argument) return categories.map((category) => category.slice(1));
          const requested = textOf(argument);
          if (!categories.includes(`@${requested.toLowerCase()}`))
            throw new RespError(`ERR Unknown category '${requested}'`);
          return commandsIn(requested, table());
        }
        case 'LOG':
          throw new RespError(
            'ERR this server does not log rejected commands; INFO errorstats counts them by error code',
          );
        default:
          throw usersNotSupported();
      }
    },
  };
}
