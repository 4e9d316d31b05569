import { utf8 } from '@dcache/base';
import { keyWithoutDatabase, nullArray, ok, RespError, type RespReply } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import type { Arguments, Entries, RespCommand } from '../command/command.js';
import { type Definition, define } from '../command/define.js';
import { integer, syntaxError, textOf, word } from '../syntax/arguments.js';
import { type Group, type Pending, Stream } from './stream-data.js';
import { idText, lastId, parseId, rangeOf, type StreamId } from './stream-ids.js';
import { entryReply } from './streams.js';

const noKey = (): RespError =>
  new RespError(
    'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
  );

/** The name of a key in an error message. */
export function nameOfKey(key: Uint8Array): string {
  return textOf(keyWithoutDatabase(key));
}

function noGroup(key: Uint8Array, group: Uint8Array, more = ''): RespError {
  return new RespError(`NOGROUP No such key '${nameOfKey(key)}' or consumer group '${textOf(group)}'${more}`);
}

/** The stream and its group. Throws a `RespError` if one is missing. */
export function groupIn(
  entries: Pick<Entries, 'find'>,
  key: Uint8Array,
  name: Uint8Array,
  more?: string,
): readonly [Stream, Group] {
  const stream = Stream.find(entries, key);
  const group = stream?.group(name);
  if (!stream || !group) throw noGroup(key, name, more);
  return [stream, group];
}

/** The number of entries that a group has read, if it begins after `id`. Undefined if deleted entries make it unknown. */
export function readUpTo(stream: Stream, id: StreamId): number | undefined {
  const { added, lastId: last, highestDeletedId } = stream.about;
  if (added === 0) return 0;
  const { length } = stream;
  if (length === 0 && id < last) return added;
  if (id === last) return added;
  if (id > last) return undefined;
  const [first] = stream.entries(0n, lastId, { most: 1 });
  if (highestDeletedId === 0n || (first && highestDeletedId < first.id)) {
    if (first && id < first.id) return added - length;
    if (first && id === first.id) return added - length + 1;
  }
  return undefined;
}

/** Whether an entry from `id` on may have been deleted between others. */
export function hasGapAfter(stream: Stream, id: StreamId): boolean {
  const { highestDeletedId } = stream.about;
  const [first] = stream.entries(0n, lastId, { most: 1 });
  return first !== undefined && highestDeletedId >= first.id && highestDeletedId >= id;
}

function changeGroups(args: Arguments, entries: Entries): RespReply {
  const [, , key, name, argument, ...options] = args as [Uint8Array, ...Uint8Array[]];
  const subcommand = word(args[1]);
  const isCreating = subcommand === 'CREATE';
  let makesStream = false;
  let read: number | undefined;
  if (isCreating || subcommand === 'SETID')
    for (let at = 0; at < options.length; at++) {
      const option = word(options[at]);
      if (option === 'MKSTREAM' && isCreating) makesStream = true;
      else if (option === 'ENTRIESREAD' && at + 1 < options.length) {
        read = Number(integer(options[++at]));
        if (read < -1) throw new RespError('ERR value for ENTRIESREAD must be positive or -1');
      } else throw syntaxError();
    }
  const found = Stream.find(entries, key!);
  if (!found && !makesStream) throw noKey();
  const stream = found ?? new Stream(undefined);
  const group = stream.group(name!);
  if (!isCreating && !group && subcommand !== 'DESTROY')
    throw new RespError(`NOGROUP No such consumer group '${textOf(name!)}' for key name '${nameOfKey(key!)}'`);
  switch (subcommand) {
    case 'CREATE':
    case 'SETID': {
      if (isCreating && group) throw new RespError('BUSYGROUP Consumer Group name already exists');
      const id = textOf(argument!) === '$' ? stream.about.lastId : startOf(argument!);
      const number = group?.number ?? stream.about.nextGroup;
      if (!group) stream.about = { ...stream.about, nextGroup: number + 1 };
      stream.putGroup({ name: name!, number, lastId: id, read: read === undefined || read < 0 ? undefined : read });
      stream.save(entries, key!, isCreating ? 'xgroup-create' : 'xgroup-setid');
      return ok;
    }
    case 'DESTROY':
      if (!group) return 0;
      stream.removeGroup(group);
      stream.save(entries, key!, 'xgroup-destroy');
      return 1;
    case 'CREATECONSUMER':
      if (stream.hasConsumer(group!, argument!)) return 0;
      stream.putConsumer(group!, { name: argument!, seenMs: entries.nowMs });
      stream.save(entries, key!, 'xgroup-createconsumer');
      return 1;
    default: {
      if (!stream.hasConsumer(group!, argument!)) return 0;
      const pending = pendingOf(stream, group!, argument!);
      for (const { id } of pending) stream.removePending(group!, id);
      stream.removeConsumer(group!, argument!);
      stream.save(entries, key!, 'xgroup-delconsumer');
      return pending.length;
    }
  }
}

/** The last id that a group has read: an id, or `-` or `+`. Throws a `RespError`. */
function startOf(argument: Uint8Array): StreamId {
  const text = textOf(argument);
  return text === '-' ? 0n : text === '+' ? lastId : parseId(argument);
}

/** The pending entries of a consumer, from an id on. */
export function pendingOf(stream: Stream, group: Group, consumer: Uint8Array, from: StreamId = 0n): readonly Pending[] {
  const name = nameOf(consumer);
  return stream.pending(group, from, lastId).filter((one) => nameOf(one.consumer) === name);
}

function acknowledge([, key, name, ...ids]: Arguments, entries: Entries): RespReply {
  const stream = Stream.find(entries, key!);
  const group = stream?.group(name!);
  if (!stream || !group) return 0;
  const wanted = new Set(ids.map((id) => parseId(id)));
  const found = [...wanted].filter((id) => stream.pendingEntry(group, id));
  for (const id of found) stream.removePending(group, id);
  if (found.length > 0) stream.save(entries, key!, 'quiet');
  return found.length;
}

function listPending([, key, name, ...options]: Arguments, entries: Pick<Entries, 'find' | 'nowMs'>): RespReply {
  let minIdleMs = 0;
  let rest = options;
  if (word(options[0]) === 'IDLE') {
    if (options.length < 5) throw syntaxError();
    minIdleMs = Number(integer(options[1]));
    rest = options.slice(2);
  }
  if (options.length > 6 || (rest.length > 0 && rest.length < 3)) throw syntaxError();
  const [start, end, most, consumer] = rest;
  const [from, to] = start ? rangeOf(start, end!) : [0n, lastId];
  const count = most ? Math.max(0, Number(integer(most))) : 0;
  const [stream, group] = groupIn(entries, key!, name!);
  if (!start) return summary(stream, group);
  if (count === 0) return [];
  const wanted = consumer && nameOf(consumer);
  return stream
    .pending(group, from, to)
    .filter(
      (one) =>
        (wanted === undefined || nameOf(one.consumer) === wanted) && entries.nowMs - one.deliveredMs >= minIdleMs,
    )
    .slice(0, count)
    .map((one) => [utf8(idText(one.id)), one.consumer, Math.max(0, entries.nowMs - one.deliveredMs), one.deliveries]);
}

function summary(stream: Stream, group: Group): RespReply {
  const pending = stream.pending(group, 0n, lastId);
  if (pending.length === 0) return [0, undefined, undefined, nullArray];
  const counts = new Map<string, number>();
  for (const { consumer } of pending) counts.set(nameOf(consumer), (counts.get(nameOf(consumer)) ?? 0) + 1);
  const consumers = [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, count]) => [Buffer.from(name, 'latin1'), utf8(`${count}`)]);
  return [pending.length, utf8(idText(pending[0]!.id)), utf8(idText(pending.at(-1)!.id)), consumers];
}

interface Claim {
  readonly deliveredMs: number;
  readonly deliveries: number | undefined;
  readonly isForced: boolean;
  readonly isBrief: boolean;
}

function afterClaim(old: Pending, consumer: Uint8Array, claim: Claim): Pending {
  const deliveries = claim.deliveries ?? old.deliveries + (claim.isBrief ? 0 : 1);
  return { id: old.id, consumer, deliveredMs: claim.deliveredMs, deliveries };
}

/** Whether its consumer keeps an entry, because it was delivered after `sinceMs`. No one keeps a deleted entry. */
function isKept(stream: Stream, { id, deliveredMs }: Pending, sinceMs: number): boolean {
  return deliveredMs > sinceMs && stream.countOf(id, id) > 0;
}

/** Gives a pending entry to a consumer. Returns the reply for it, or undefined if the entry was deleted. */
function claimOne(
  stream: Stream,
  group: Group,
  old: Pending,
  consumer: Uint8Array,
  claim: Claim,
): RespReply | undefined {
  const entry = stream.entry(old.id);
  if (!entry) {
    stream.removePending(group, old.id);
    return undefined;
  }
  stream.putPending(group, afterClaim(old, consumer, claim));
  return claim.isBrief ? utf8(idText(old.id)) : entryReply(entry);
}

function claim(args: Arguments, entries: Entries): RespReply {
  const [, key, name, consumer, idle, ...rest] = args as [Uint8Array, ...Uint8Array[]];
  const [stream, group] = groupIn(entries, key!, name!);
  const minIdleMs = Math.max(0, numberOf(idle, 'min-idle-time argument for XCLAIM'));
  const isOption = (one: Uint8Array): boolean => !/^[\t-\r ]*\+?\d/.test(textOf(one));
  const first = rest.findIndex(isOption);
  const ids = (first < 0 ? rest : rest.slice(0, first)).map((id) => parseId(id));
  const { nowMs } = entries;
  let how: Claim = { deliveredMs: nowMs, deliveries: undefined, isForced: false, isBrief: false };
  let last: StreamId | undefined;
  for (let at = first < 0 ? rest.length : first; at < rest.length; at++) {
    const option = word(rest[at]);
    const value = rest[at + 1];
    if (option === 'FORCE') how = { ...how, isForced: true };
    else if (option === 'JUSTID') how = { ...how, isBrief: true };
    else if (!value) throw new RespError(`ERR Unrecognized XCLAIM option '${textOf(rest[at]!)}'`);
    else {
      const number = (): number => numberOf(value, `${option} option argument for XCLAIM`);
      if (option === 'IDLE') how = { ...how, deliveredMs: nowMs - number() };
      else if (option === 'TIME') how = { ...how, deliveredMs: number() };
      else if (option === 'RETRYCOUNT') how = { ...how, deliveries: number() < 0 ? undefined : number() };
      else if (option === 'LASTID') last = parseId(value);
      else throw new RespError(`ERR Unrecognized XCLAIM option '${textOf(rest[at]!)}'`);
      at++;
    }
  }
  how = { ...how, deliveredMs: how.deliveredMs < 0 ? nowMs : Math.min(nowMs, how.deliveredMs) };
  if (last !== undefined && last > group.lastId) stream.putGroup({ ...group, lastId: last });
  const replies: RespReply[] = [];
  // The stream does not show changes before it is saved, and an id can occur twice.
  const claimed = new Map<StreamId, Pending>();
  for (const id of ids) {
    const old = claimed.get(id) ?? stream.pendingEntry(group, id);
    if (!old && !how.isForced) continue;
    if (old && isKept(stream, old, nowMs - minIdleMs)) continue;
    if (!old && !stream.entry(id)) continue;
    const pending = old ?? { id, consumer: consumer!, deliveredMs: nowMs, deliveries: 1 };
    const reply = claimOne(stream, group, pending, consumer!, how);
    if (reply === undefined) continue;
    replies.push(reply);
    claimed.set(id, afterClaim(pending, consumer!, how));
  }
  saveConsumer(stream, group, consumer!, entries, key!, replies.length > 0);
  return replies;
}

/** Writes the changes of a stream. With `isSeen`, notes that the consumer was active, and creates a missing one. */
export function saveConsumer(
  stream: Stream,
  group: Group,
  name: Uint8Array,
  entries: Entries,
  key: Uint8Array,
  isSeen = true,
): void {
  const isNew = isSeen && !stream.hasConsumer(group, name);
  if (isSeen) stream.putConsumer(group, { name, seenMs: entries.nowMs });
  stream.save(entries, key, isNew ? 'xgroup-createconsumer' : 'quiet');
}

function numberOf(argument: Uint8Array | undefined, what: string): number {
  return Number(integer(argument, `ERR Invalid ${what}`));
}

function autoClaim(args: Arguments, entries: Entries): RespReply {
  const [, key, name, consumer, idle, start, ...options] = args as [Uint8Array, ...Uint8Array[]];
  const minIdleMs = Math.max(0, numberOf(idle, 'min-idle-time argument for XAUTOCLAIM'));
  const [from] = rangeOf(start!, utf8('+'));
  let most = 100;
  let isBrief = false;
  for (let at = 0; at < options.length; at++) {
    const option = word(options[at]);
    if (option === 'JUSTID') isBrief = true;
    else if (option === 'COUNT' && at + 1 < options.length) {
      most = Number(integer(options[++at], 'ERR COUNT must be > 0'));
      if (most < 1 || most >= 2 ** 59) throw new RespError('ERR COUNT must be > 0');
    } else throw syntaxError();
  }
  const [stream, group] = groupIn(entries, key!, name!);
  const { nowMs } = entries;
  const how = { deliveredMs: nowMs, deliveries: undefined, isForced: false, isBrief };
  const found: RespReply[] = [];
  const deleted: RespReply[] = [];
  // As in Redis, at most ten entries are visited for each one that is wanted.
  const visited = stream.pending(group, from, lastId, 10 * most + 1);
  let next = 0n;
  for (const [at, old] of visited.entries()) {
    if (found.length + deleted.length === most || at === 10 * most) {
      next = old.id;
      break;
    }
    if (isKept(stream, old, nowMs - minIdleMs)) continue;
    const reply = claimOne(stream, group, old, consumer!, how);
    if (reply === undefined) deleted.push(utf8(idText(old.id)));
    else found.push(reply);
  }
  saveConsumer(stream, group, consumer!, entries, key!, found.length > 0);
  return [utf8(idText(next)), found, deleted];
}

function changing(
  name: string,
  syntax: string,
  summaryText: string,
  run: (args: Arguments, entries: Entries) => RespReply,
): Definition {
  return { syntax: `${name} ${syntax}`, flags: 'write fast', summary: summaryText, change: run };
}

export const streamGroupCommands: readonly RespCommand[] = define('stream', [
  {
    syntax: 'xgroup',
    keys: [2, 2, 1],
    summary: 'Creates and changes consumer groups.',
    subcommands: {
      create: 'key group (id | $) [MKSTREAM] [ENTRIESREAD entries-read]',
      createconsumer: 'key group consumer',
      delconsumer: 'key group consumer',
      destroy: 'key group',
      setid: 'key group (id | $) [ENTRIESREAD entries-read]',
    },
    change: changeGroups,
  },
  changing('xack', 'key group id ...', 'Confirms entries of a consumer group.', acknowledge),
  changing(
    'xclaim',
    'key group consumer min-idle-time id ... [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]',
    'Gives pending entries to another consumer.',
    claim,
  ),
  changing(
    'xautoclaim',
    'key group consumer min-idle-time start [COUNT count] [JUSTID]',
    'Claims entries that a consumer has not confirmed in time.',
    autoClaim,
  ),
  {
    syntax: 'xpending key group [[IDLE min-idle-time] start end count [consumer]]',
    summary: 'Returns the entries that a group has not confirmed.',
    read: listPending,
  },
]);
