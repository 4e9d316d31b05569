import { utf8 } from '@dcache/base';
import { RespError, RespMap, type RespReply } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import type { Arguments, Entries, RespCommand } from '../command/command.js';
import { define } from '../command/define.js';
import { integer, textOf, word } from '../syntax/arguments.js';
import { misused } from '../syntax/subcommands.js';
import { type Group, type Pending, Stream } from './stream-data.js';
import { hasGapAfter, nameOfKey, readUpTo } from './stream-groups.js';
import { idText, lastId, type StreamId } from './stream-ids.js';
import { entryReply } from './streams.js';

/** Redis keeps about this many entries in a node of its tree. */
const nodeEntries = 100;
/** The number of entries and pending entries that FULL returns by default. */
const maxListed = 10;

const idReply = (id: StreamId): Uint8Array => utf8(idText(id));

/** The number of entries that a group has not read yet. Undefined if it is unknown. */
function lagOf(stream: Stream, { lastId: last, read }: Group): number | undefined {
  const { added } = stream.about;
  if (added === 0) return 0;
  const known = read !== undefined && !hasGapAfter(stream, last) ? read : readUpTo(stream, last);
  return known === undefined ? undefined : added - known;
}

function aboutStream(stream: Stream): [RespReply, RespReply][] {
  const { length, about } = stream;
  const nodes = Math.ceil(length / nodeEntries);
  const [first] = stream.entries(0n, lastId, { most: 1 });
  return [
    ['length', length],
    ['radix-tree-keys', nodes],
    ['radix-tree-nodes', nodes + 1],
    ['last-generated-id', idReply(about.lastId)],
    ['max-deleted-entry-id', idReply(about.highestDeletedId)],
    ['entries-added', about.added],
    ['recorded-first-entry-id', idReply(first?.id ?? 0n)],
  ];
}

/** Reads the pending entries of a group once, for all of its consumers. */
function pendingByConsumer(stream: Stream, group: Group): (consumer: Uint8Array) => readonly Pending[] {
  const owned = new Map<string, Pending[]>();
  for (const one of stream.pending(group, 0n, lastId)) {
    const name = nameOf(one.consumer);
    if (!owned.get(name)?.push(one)) owned.set(name, [one]);
  }
  return (consumer) => owned.get(nameOf(consumer)) ?? [];
}

function aboutGroup(stream: Stream, group: Group, most: number): RespReply {
  const listed = most === 0 ? Number.POSITIVE_INFINITY : most;
  const times = ({ id, deliveredMs, deliveries }: Pending): RespReply[] => [idReply(id), deliveredMs, deliveries];
  const pending = stream.pending(group, 0n, lastId, listed);
  const pendingOf = pendingByConsumer(stream, group);
  return new RespMap([
    ['name', group.name],
    ['last-delivered-id', idReply(group.lastId)],
    ['entries-read', group.read],
    ['lag', lagOf(stream, group)],
    ['pel-count', stream.pendingCount(group)],
    ['pending', pending.map((one) => [idReply(one.id), one.consumer, one.deliveredMs, one.deliveries])],
    [
      'consumers',
      stream.consumers(group).map(({ name, seenMs }) => {
        const own = pendingOf(name);
        return new RespMap([
          ['name', name],
          ['seen-time', seenMs],
          ['pel-count', own.length],
          ['pending', own.slice(0, listed).map(times)],
        ]);
      }),
    ],
  ]);
}

function describe(args: Arguments, entries: Pick<Entries, 'find' | 'nowMs'>): RespReply {
  const [, , key, argument, ...options] = args;
  const subcommand = word(args[1]);
  const isFull = subcommand === 'STREAM' && word(argument) === 'FULL';
  const stream = Stream.find(entries, key!);
  if (!stream) throw new RespError('ERR no such key');
  if (subcommand === 'STREAM' && argument && !isFull) throw misused(args);
  if (isFull && options.length > 0 && (options.length !== 2 || word(options[0]) !== 'COUNT')) throw misused(args);
  const most = options[1] ? Math.max(0, Number(integer(options[1]))) : maxListed;
  if (subcommand === 'GROUPS')
    return stream.groups.map(
      (group) =>
        new RespMap([
          ['name', group.name],
          ['consumers', stream.consumers(group).length],
          ['pending', stream.pendingCount(group)],
          ['last-delivered-id', idReply(group.lastId)],
          ['entries-read', group.read],
          ['lag', lagOf(stream, group)],
        ]),
    );
  if (subcommand === 'CONSUMERS') {
    const group = stream.group(argument!);
    if (!group)
      throw new RespError(`NOGROUP No such consumer group '${textOf(argument!)}' for key name '${nameOfKey(key!)}'`);
    const pendingOf = pendingByConsumer(stream, group);
    return stream.consumers(group).map(
      ({ name, seenMs }) =>
        new RespMap([
          ['name', name],
          ['pending', pendingOf(name).length],
          ['idle', Math.max(0, entries.nowMs - seenMs)],
        ]),
    );
  }
  const about = aboutStream(stream);
  if (isFull) {
    const listed = stream.entries(0n, lastId, most === 0 ? {} : { most });
    const groups = stream.groups.map((group) => aboutGroup(stream, group, most));
    return new RespMap([...about, ['entries', listed.map(entryReply)], ['groups', groups]]);
  }
  const [first] = stream.entries(0n, lastId, { most: 1 });
  const [last] = stream.entries(0n, lastId, { most: 1, isReverse: true });
  return new RespMap([
    ...about,
    ['groups', stream.groups.length],
    ['first-entry', first && entryReply(first)],
    ['last-entry', last && entryReply(last)],
  ]);
}

export const streamInfoCommands: readonly RespCommand[] = define('stream', [
  {
    syntax: 'xinfo',
    keys: [2, 2, 1],
    summary: 'Describes a stream and its consumer groups.',
    subcommands: { consumers: 'key group', groups: 'key', stream: 'key [FULL [COUNT count]]' },
    read: describe,
  },
]);
