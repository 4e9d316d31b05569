import { randomBytes } from 'node:crypto';
import { settingAdvice } from '@dcache/base';
import { ok, RespError, RespMap, type RespReply, RespSet } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.js';
import type { Definition } from '../command/define.js';
import { nameInError, readOnlySubcommands, requiredPermission } from '../command/permissions.js';
import { keywordOf, requireInteger, textOf, wrongArity } from '../syntax/arguments.js';
import { checkSubcommand, hasArity } from '../syntax/subcommands.js';
import { categories, commandsIn } from './command-info.js';

type Table = ReadonlyMap<string, RespCommand>;

/** The user name reported for every client. Permissions depend on the client's token, not on a user. */
const onlyUser = 'default';
/** Maximum length of a generated password, in bits. */
const maxBits = 4_096;

const usersNotSupported = (): RespError =>
  new RespError(
    `ERR this server has tokens instead of users. ${settingAdvice(
      'auth-token-file',
      (name) => `Edit the ${name} file on each node; changes take effect within two seconds`,
      'Its secret is the only token',
    )}`,
  );

/** Lists the commands that need write permission. Subcommands are written as `command|subcommand`. */
function commandsNeedingWrite(table: Table): readonly string[] {
  return [...table.values()].flatMap((command) => {
    const names = typeof command.permission === 'function' ? [...(command.subcommands?.keys() ?? [])] : [''];
    return names
      .map((name) => [command.name, name].map((part) => Buffer.from(part)))
      .filter((args) => requiredPermission(command, args) === 'write')
      .map((args) => nameInError(command, args));
  });
}

/** Describes a client's permissions in ACL rule syntax. */
function rulesOf({ access }: RespClient, table: Table): string {
  if (access === 'write') return '+@all';
  return ['+@all', ...commandsNeedingWrite(table).map((name) => `-${name}`)].join(' ');
}

function describeUser(client: RespClient, table: Table): RespReply {
  return new RespMap([
    ['flags', new RespSet(['on', ...(client.server.authorize ? [] : ['nopass'])])],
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
  if (access === 'write' || requiredPermission(command, args) !== 'write') return ok;
  return `This user has no permissions to run the '${nameInError(command, args)}' command`;
}

function generatePassword(bits: Uint8Array | undefined): string {
  const count = bits ? requireInteger(bits) : 256n;
  if (count <= 0n || count > maxBits)
    throw new RespError(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${maxBits}`,
    );
  const digits = Math.ceil(Number(count) / 4);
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
      const [, subcommand, first] = args;
      switch (keywordOf(subcommand)) {
        case 'WHOAMI':
          return onlyUser;
        case 'USERS':
          return [onlyUser];
        case 'LIST':
          return [
            ['user', onlyUser, 'on', ...(client.server.authorize ? [] : ['nopass']), '~*', '&*']
              .concat(rulesOf(client, table()))
              .join(' '),
          ];
        case 'GETUSER':
          return textOf(first!) === onlyUser ? describeUser(client, table()) : undefined;
        case 'DRYRUN':
          return dryRun(args, client, table());
        case 'GENPASS':
          return generatePassword(first);
        case 'CAT': {
          if (!first) return categories.map((category) => category.slice(1));
          const requested = textOf(first);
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
