import { utf8 } from '#base';
import { RespError, RespMap, type RespReply } from '#protocol/commands';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { buildListingReply } from '../execution/listing.ts';
import { keywordOf, requireInteger } from '../syntax/arguments.ts';
import { subcommandUsageError } from '../syntax/subcommands.ts';
import { Stream } from './stream-data.ts';
import { entriesReadAt, findPendingEntries, hasGapAfter, missingGroupError } from './stream-groups.ts';
import { idText, maxStreamId, type StreamId } from './stream-ids.ts';
import type { Group, PendingEntry } from './stream-items.ts';

/** Redis keeps about this many entries in a node of its radix tree. We have no such tree, so we report estimates. */
const entriesPerNode = 100;
/** The number of entries and pending entries that FULL returns by default. */
const defaultFullCount = 10;

const idReply = (id: StreamId): Uint8Array => utf8(idText(id));

/** The number of entries that a group has not read yet. Undefined if it is unknown. */
function lagOf(stream: Stream, { lastId, read }: Group): number | undefined {
  const { added, highestDeletedId } = stream.metadata;
  const [first] = stream.entries(0n, maxStreamId, { maxCount: 1 });
  if (!first) return 0;
  // The group has all remaining entries ahead of it, whatever its counter says.
  if (lastId < first.id && highestDeletedId < first.id) return stream.length;
  const entriesRead = read !== undefined && !hasGapAfter(stream, lastId) ? read : entriesReadAt(stream, lastId);
  return entriesRead === undefined ? undefined : added - entriesRead;
}

/** Returns the fields that XINFO STREAM reports both with and without FULL. */
function describeStream(stream: Stream): [RespReply, RespReply][] {
  const { length, metadata } = stream;
  const nodeCount = Math.ceil(length / entriesPerNode);
  const [first] = stream.entries(0n, maxStreamId, { maxCount: 1 });
  return [
    ['length', length],
    ['radix-tree-keys', nodeCount],
    ['radix-tree-nodes', nodeCount + 1],
    ['last-generated-id', idReply(metadata.lastId)],
    ['max-deleted-entry-id', idReply(metadata.highestDeletedId)],
    ['entries-added', metadata.added],
    ['recorded-first-entry-id', idReply(first?.id ?? 0n)],
  ];
}

/** Describes a group for XINFO STREAM FULL. `maxCount` limits each list of pending entries, unless it is 0. */
function describeGroup(stream: Stream, group: Group, maxCount: number): RespReply {
  const limit = maxCount === 0 ? Number.POSITIVE_INFINITY : maxCount;
  const toDeliveryReply = ({ id, deliveredMs, deliveries }: PendingEntry): RespReply[] => [
    idReply(id),
    deliveredMs,
    deliveries,
  ];
  const pending = stream.pending(group, 0n, maxStreamId, limit);
  const countPending = stream.createPendingCounter(group);
  return new RespMap([
    ['name', group.name],
    ['last-delivered-id', idReply(group.lastId)],
    ['entries-read', group.read],
    ['lag', lagOf(stream, group)],
    ['pel-count', stream.pendingCount(group)],
    ['pending', pending.map((entry) => [idReply(entry.id), entry.consumer, entry.deliveredMs, entry.deliveries])],
    [
      'consumers',
      stream.consumers(group).map(({ name, seenMs, activeMs }) => {
        const count = countPending(name);
        const consumerPending = findPendingEntries(
          stream,
          group,
          { from: 0n, to: maxStreamId, consumer: name },
          Math.min(count, limit),
        );
        return new RespMap([
          ['name', name],
          ['seen-time', seenMs],
          ['active-time', activeMs ?? -1],
          ['pel-count', count],
          ['pending', consumerPending.map(toDeliveryReply)],
        ]);
      }),
    ],
  ]);
}

/** Implements XINFO GROUPS. */
function listGroups(stream: Stream): RespReply {
  return stream.groups.map(
    (group) =>
      new RespMap([
        ['name', group.name],
        ['consumers', stream.consumerCount(group)],
        ['pending', stream.pendingCount(group)],
        ['last-delivered-id', idReply(group.lastId)],
        ['entries-read', group.read],
        ['lag', lagOf(stream, group)],
      ]),
  );
}

/** Implements XINFO CONSUMERS. `inactive` is -1 for a consumer that has never received an entry. */
function listConsumers(stream: Stream, group: Group, nowMs: number): RespReply {
  const countPending = stream.createPendingCounter(group);
  return stream.consumers(group).map(
    ({ name, seenMs, activeMs }) =>
      new RespMap([
        ['name', name],
        ['pending', countPending(name)],
        ['idle', Math.max(0, nowMs - seenMs)],
        ['inactive', activeMs === undefined ? -1 : Math.max(0, nowMs - activeMs)],
      ]),
  );
}

function runXinfo(args: Arguments, entries: Pick<Entries, 'find' | 'nowMs'>): RespReply {
  const [, , key, groupOrFull, ...options] = args;
  const subcommand = keywordOf(args[1]);
  const isFull = subcommand === 'STREAM' && keywordOf(groupOrFull) === 'FULL';
  const stream = Stream.find(entries, key!);
  if (!stream) throw new RespError('ERR no such key');
  if (subcommand === 'STREAM' && groupOrFull && !isFull) throw subcommandUsageError(args);
  if (isFull && options.length > 0 && (options.length !== 2 || keywordOf(options[0]) !== 'COUNT'))
    throw subcommandUsageError(args);
  const requestedCount = options[1] ? Number(requireInteger(options[1])) : defaultFullCount;
  const maxCount = requestedCount < 0 ? defaultFullCount : requestedCount;
  if (subcommand === 'GROUPS') return listGroups(stream);
  if (subcommand === 'CONSUMERS') {
    const group = stream.group(groupOrFull!);
    if (!group) throw missingGroupError(key!, groupOrFull!);
    return listConsumers(stream, group, entries.nowMs);
  }
  const summary = describeStream(stream);
  if (isFull) {
    const streamEntries = stream.list(0n, maxStreamId, { maxCount: maxCount || Number.POSITIVE_INFINITY });
    const groups = stream.groups.map((group) => describeGroup(stream, group, maxCount));
    return new RespMap([...summary, ['entries', buildListingReply(streamEntries)], ['groups', groups]]);
  }
  const [first] = stream.entries(0n, maxStreamId, { maxCount: 1 });
  const [lastEntry] = stream.entries(0n, maxStreamId, { maxCount: 1, isReverse: true });
  return new RespMap([
    ...summary,
    ['groups', stream.groupCount],
    ['first-entry', first && stream.entryReply(first.id)],
    ['last-entry', lastEntry && stream.entryReply(lastEntry.id)],
  ]);
}

export const streamInfoCommands: readonly RespCommand[] = define('stream', [
  {
    syntax: 'xinfo',
    keys: [2, 2, 1],
    summary: 'Describes a stream and its consumer groups.',
    subcommands: { consumers: 'key group', groups: 'key', stream: 'key [FULL [COUNT count]]' },
    read: runXinfo,
  },
]);
