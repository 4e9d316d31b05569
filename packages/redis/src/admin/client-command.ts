import { noReply, ok, parseInteger, RespError, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespServer } from '../command/command.js';
import { integer, syntaxError, textOf, timeoutOf, word } from '../syntax/arguments.js';
import { misused } from '../syntax/subcommands.js';
import { setCaching, track, trackingInfo } from './tracking-commands.js';

/** Limit for CLIENT PAUSE: a day, in milliseconds. */
const maxPauseMs = 86_400_000;

/** As `Definition.subcommands`. */
export const clientSubcommands: Readonly<Record<string, string>> = {
  ...{ caching: '(YES | NO)', getname: '', getredir: '', id: '', info: '' },
  kill: '(address | (ADDR | ID | LADDR | SKIPME | TYPE | USER) value ...)',
  ...{ list: '[TYPE type | ID id ...]', 'no-evict': '(ON | OFF)', 'no-touch': '(ON | OFF)' },
  ...{ pause: 'milliseconds [WRITE | ALL]', reply: '(ON | OFF | SKIP)', setinfo: '(LIB-NAME | LIB-VER) text' },
  ...{ setname: 'name', tracking: '(ON | OFF) [option ...]', trackinginfo: '', unblock: 'id [TIMEOUT | ERROR]' },
  unpause: '',
};

export function checkName(bytes: Uint8Array): string {
  const name = textOf(bytes);
  if (/[^!-~]/.test(name))
    throw new RespError('ERR Client names cannot contain spaces, newlines or special characters.');
  return name;
}

/** One client in the form of `CLIENT LIST`. Client libraries require all of these fields. */
function describe(client: RespClient): string {
  const { requests, replies } = client.buffered();
  const queuedBytes = client.transaction?.bytes ?? 0;
  const nowMs = client.server.clock.monotonicMs();
  const { id, address, name, sinceMs, lastMs, transaction, lastCommand, writer, libraryName, libraryVersion } = client;
  const fields = {
    id,
    addr: address,
    // I/O threads do not tell it.
    laddr: client.localAddress || client.server.status().rpcAddr,
    name,
    age: Math.floor((nowMs - sinceMs) / 1_000),
    idle: Math.floor((nowMs - lastMs) / 1_000),
    flags: client.server.monitors.has(client)
      ? 'O'
      : client.waiting || client.isPaused
        ? 'b'
        : transaction
          ? 'x'
          : client.isSubscribed
            ? 'P'
            : 'N',
    db: client.database,
    sub: client.subscriptions.channel.size,
    psub: client.subscriptions.pattern.size,
    ssub: client.subscriptions.shard.size,
    multi: transaction ? transaction.queue.length : -1,
    watch: client.watched.size,
    qbuf: requests,
    // Buffers have no unused part here, and arguments are views of `qbuf`.
    ...{ 'qbuf-free': 0, 'argv-mem': 0, 'multi-mem': queuedBytes },
    // All unread replies are in one buffer. Redis divides them into `obl` and a list of `oll` parts.
    ...{ obl: replies, oll: 0, omem: 0, 'tot-mem': requests + queuedBytes + replies },
    cmd: lastCommand || 'NULL',
    user: 'default',
    redir: client.tracking?.redirect ?? -1,
    resp: writer.version,
    'lib-name': libraryName,
    'lib-ver': libraryVersion,
  };
  return Object.entries(fields)
    .map(([field, value]) => `${field}=${value}`)
    .join(' ');
}

/** Throws a `RespError` for a type that Redis does not have. */
function typeTest(type: Uint8Array): (one: RespClient) => boolean {
  switch (word(type)) {
    case 'NORMAL':
      return (one) => !one.isSubscribed;
    case 'PUBSUB':
      return (one) => one.isSubscribed;
    case 'MASTER':
    case 'REPLICA':
    case 'SLAVE':
      return () => false;
    default:
      throw new RespError(`ERR Unknown client type '${textOf(type)}'`);
  }
}

/** Undefined if the argument is not an id. */
function idOf(argument: Uint8Array): number | undefined {
  const id = parseInteger(argument);
  return id !== undefined && id > 0n ? Number(id) : undefined;
}

/** `CLIENT LIST [TYPE type] [ID id ...]` */
function list(args: Arguments, { clients }: RespServer): RespReply {
  let isListed = (_: RespClient): boolean => true;
  if (args.length === 4 && word(args[2]) === 'TYPE') isListed = typeTest(args[3]!);
  else if (args.length > 3 && word(args[2]) === 'ID') {
    const ids = new Set(
      args.slice(3).map((one) => {
        const id = idOf(one);
        if (id === undefined) throw new RespError('ERR Invalid client ID');
        return id;
      }),
    );
    isListed = ({ id }) => ids.has(id);
  } else if (args.length !== 2) throw syntaxError();
  return [...clients.values()]
    .filter(isListed)
    .map((one) => `${describe(one)}\n`)
    .join('');
}

/** Returns the test for an option of CLIENT KILL. */
function killTest(option: string, value: Uint8Array, self: RespClient): (one: RespClient) => boolean {
  const text = textOf(value);
  switch (option) {
    case 'ID': {
      const id = idOf(value);
      if (id === undefined) throw new RespError('ERR client-id should be greater than 0');
      return (one) => one.id === id;
    }
    case 'ADDR':
      return (one) => one.address === text;
    case 'LADDR': {
      const { rpcAddr } = self.server.status();
      return () => text === rpcAddr;
    }
    case 'USER':
      if (text !== 'default') throw new RespError(`ERR No such user '${text}'`);
      return () => true;
    case 'TYPE':
      return typeTest(value);
    default:
      throw syntaxError();
  }
}

function kill(args: Arguments, self: RespClient): RespReply {
  const { clients } = self.server;
  if (args.length === 3) {
    const address = textOf(args[2]!);
    const found = [...clients.values()].find((one) => one.address === address);
    if (!found) throw new RespError('ERR No such client');
    found.end();
    return ok;
  }
  let skipsMe = true;
  const tests: ((one: RespClient) => boolean)[] = [];
  for (let at = 2; at < args.length; at += 2) {
    const [option, value] = [word(args[at]), args[at + 1]];
    if (!value) throw syntaxError();
    if (option === 'SKIPME' && /^(yes|no)$/i.test(textOf(value))) skipsMe = word(value) === 'YES';
    else tests.push(killTest(option, value, self));
  }
  const ended = [...clients.values()].filter((one) => tests.every((test) => test(one)) && !(skipsMe && one === self));
  for (const one of ended) one.end();
  return ended.length;
}

/** `CLIENT PAUSE milliseconds [WRITE | ALL]` */
function pause(args: Arguments, { server }: RespClient): RespReply {
  const mode = args.length === 4 ? word(args[3]) : 'ALL';
  if (mode !== 'WRITE' && mode !== 'ALL') throw new RespError('ERR CLIENT PAUSE mode must be WRITE or ALL');
  server.pause.begin(Math.min(timeoutOf(args[2]), maxPauseMs), mode === 'ALL');
  return ok;
}

/** `CLIENT UNBLOCK id [TIMEOUT | ERROR]` */
function unblock(args: Arguments, { clients }: RespServer): RespReply {
  if (args.length === 4 && !['TIMEOUT', 'ERROR'].includes(word(args[3])))
    throw new RespError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  const waiting = clients.get(Number(integer(args[2])))?.waiting;
  waiting?.unblock(word(args[3]) === 'ERROR');
  return Number(waiting !== undefined);
}

/** `CLIENT subcommand ...` */
export function client(args: Arguments, self: RespClient): RespReply {
  const [, , value] = args;
  switch (word(args[1])) {
    case 'ID':
      return self.id;
    case 'INFO':
      return `${describe(self)}\n`;
    case 'LIST':
      return list(args, self.server);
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
      return ok;
    case 'REPLY':
      return setReplies(self, word(value));
    case 'KILL':
      return kill(args, self);
    case 'PAUSE':
      if (args.length > 4) throw misused(args);
      return pause(args, self);
    case 'UNPAUSE':
      self.server.pause.end();
      return ok;
    case 'UNBLOCK':
      if (args.length > 4) throw misused(args);
      return unblock(args, self.server);
    case 'TRACKING':
      return track(args, self);
    case 'CACHING':
      return setCaching(args, self);
    case 'TRACKINGINFO':
      return trackingInfo(self);
    default:
      return self.tracking?.redirect ?? -1;
  }
}

function setReplies(self: RespClient, how: string): RespReply {
  if (how === 'ON') {
    self.replies = 'on';
    return ok;
  }
  if (how === 'OFF') self.replies = 'off';
  else if (how !== 'SKIP') throw syntaxError();
  else if (self.replies !== 'off') self.replies = 'skip-next';
  return noReply;
}
