import { noReply, ok, RespError, type RespReply, RespVerbatim } from '@dcache/protocol/commands';
import type { Arguments, RespClient } from '../command/command.js';
import { syntaxError, textOf, timeoutOf, word } from '../syntax/arguments.js';
import { subcommandUsageError } from '../syntax/subcommands.js';
import { describeClient, killClients, listClients, unblockClient } from './client-list.js';
import { setCaching, setTracking, trackingInfo } from './tracking-commands.js';

/** The longest allowed CLIENT PAUSE: one day. */
const maxPauseMs = 86_400_000;

/** The syntax of each CLIENT subcommand. */
export const clientSubcommands: Readonly<Record<string, string>> = {
  caching: '(YES | NO)',
  getname: '',
  getredir: '',
  id: '',
  info: '',
  kill: '(address | (ADDR | ID | LADDR | MAXAGE | SKIPME | TYPE | USER) value ...)',
  list: '[TYPE type | ID id ...]',
  'no-evict': '(ON | OFF)',
  'no-touch': '(ON | OFF)',
  pause: 'milliseconds [WRITE | ALL]',
  reply: '(ON | OFF | SKIP)',
  setinfo: '(LIB-NAME | LIB-VER) text',
  setname: 'name',
  tracking: '(ON | OFF) [option ...]',
  trackinginfo: '',
  unblock: 'id [TIMEOUT | ERROR]',
  unpause: '',
};

export function checkName(bytes: Uint8Array): string {
  const name = textOf(bytes);
  if (/[^!-~]/.test(name))
    throw new RespError('ERR Client names cannot contain spaces, newlines or special characters.');
  return name;
}

/** `CLIENT PAUSE milliseconds [WRITE | ALL]` */
function pause(args: Arguments, { server }: RespClient): RespReply {
  const mode = args.length === 4 ? word(args[3]) : 'ALL';
  if (mode !== 'WRITE' && mode !== 'ALL') throw new RespError('ERR CLIENT PAUSE mode must be WRITE or ALL');
  server.pause.begin(Math.min(timeoutOf(args[2]), maxPauseMs), mode === 'ALL');
  return ok;
}

/** `CLIENT subcommand ...` */
export function runClientCommand(args: Arguments, self: RespClient): RespReply | Promise<RespReply> {
  const [, , value] = args;
  switch (word(args[1])) {
    case 'ID':
      return self.id;
    case 'INFO':
      return new RespVerbatim(`${describeClient(self, self.server.status())}\n`);
    case 'LIST':
      return listClients(args, self.server);
    case 'GETNAME':
      return self.name === '' ? undefined : self.name;
    case 'SETNAME':
      self.name = checkName(value!);
      return ok;
    case 'SETINFO': {
      const field = word(value);
      const text = checkName(args[3]!);
      if (field === 'LIB-NAME') self.libraryName = text;
      else if (field === 'LIB-VER') self.libraryVersion = text;
      else throw new RespError(`ERR Unrecognized option '${textOf(value!)}'`);
      return ok;
    }
    case 'NO-EVICT':
    case 'NO-TOUCH':
      if (!['ON', 'OFF'].includes(word(value))) throw syntaxError();
      if (word(args[1]) === 'NO-TOUCH') self.isNoTouch = word(value) === 'ON';
      return ok;
    case 'REPLY':
      return setReplyMode(self, word(value));
    case 'KILL':
      return killClients(args, self);
    case 'PAUSE':
      if (args.length > 4) throw subcommandUsageError(args);
      return pause(args, self);
    case 'UNPAUSE':
      self.server.pause.end();
      return ok;
    case 'UNBLOCK':
      if (args.length > 4) throw subcommandUsageError(args);
      return unblockClient(args, self.server);
    case 'TRACKING':
      return setTracking(args, self);
    case 'CACHING':
      return setCaching(args, self);
    case 'TRACKINGINFO':
      return trackingInfo(self);
    default:
      return self.tracking?.redirect ?? -1;
  }
}

function setReplyMode(self: RespClient, mode: string): RespReply {
  if (mode === 'ON') {
    self.replies = 'on';
    return ok;
  }
  if (mode === 'OFF') self.replies = 'off';
  else if (mode !== 'SKIP') throw syntaxError();
  else if (self.replies !== 'off') self.replies = 'skip-next';
  return noReply;
}
