/** XDELEX and XACKDEL, which delete stream entries with a policy for consumer groups that still refer to them. */
import { parseInteger, RespError, type RespReply } from '#protocol/commands';
import type { Arguments, Divide, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { ifValid, keywordOf, syntaxError } from '../syntax/arguments.ts';
import { Stream } from './stream-data.ts';
import { IdMap, parseId, type StreamId } from './stream-ids.ts';
import type { Group, PendingEntry } from './stream-items.ts';
import { modeSyntax, referenceModes } from './stream-references.ts';
import { removeEntries } from './streams.ts';

/** The reply codes, one of which is returned for each ID. */
const Outcome = { missing: -1, deleted: 1, stillReferenced: 2 } as const;

/**
 * Parses `[KEEPREF | DELREF | ACKED] IDS numids id ...`. KEEPREF keeps the groups' pending entries, DELREF removes
 * them, and ACKED deletes only what every group has read and acknowledged. `idsAt` is the index of the first ID in
 * `options`. Throws a `RespError`.
 */
function parseOptions(options: Arguments): { readonly mode: string; readonly ids: Arguments; readonly idsAt: number } {
  let mode: string | undefined;
  let ids: Arguments | undefined;
  let idsAt = 0;
  for (let at = 0; at < options.length; at++) {
    const option = keywordOf(options[at]);
    if (referenceModes.has(option) && mode === undefined) mode = option;
    else if (option === 'IDS' && at + 1 < options.length) {
      const count = Number(parseInteger(options[++at]!) ?? 0);
      if (count < 1) throw new RespError('ERR Number of IDs must be a positive integer');
      if (count >= options.length - at)
        throw new RespError('ERR The `numids` parameter must match the number of arguments');
      idsAt = at + 1;
      ids = options.slice(idsAt, idsAt + count);
      at += count;
    } else throw syntaxError();
  }
  if (!ids) throw new RespError('ERR IDS option is required');
  return { mode: mode ?? 'KEEPREF', ids, idsAt };
}

/** Returns a function that locates the ID list, so that a large command can be split. */
function divideIds(firstOptionAt: number): Divide {
  return (args) => {
    const parsed = ifValid(() => parseOptions(args.slice(firstOptionAt)));
    if (!parsed) return undefined;
    const from = firstOptionAt + parsed.idsAt;
    return { from, to: from + parsed.ids.length, isCounted: true, check: parseId };
  };
}

/** Deletes entries. If `groupName` is given (XACKDEL), acknowledges and deletes only its pending entries. */
function deleteEntries(
  key: Uint8Array,
  groupName: Uint8Array | undefined,
  options: Arguments,
  entries: Entries,
): RespReply {
  const stream = Stream.find(entries, key);
  const { mode, ids } = parseOptions(options);
  const ackGroup = groupName && stream?.group(groupName);
  if (!stream || (groupName && !ackGroup)) return ids.map(() => Outcome.missing);
  const groups = mode === 'KEEPREF' ? [] : stream.groups;
  const otherGroups = groups.filter(({ number }) => number !== ackGroup?.number);
  const otherGroupReferences = (id: StreamId): readonly (readonly [Group, PendingEntry])[] =>
    otherGroups.flatMap((group) => {
      const pending = stream.pendingEntry(group, id);
      return pending ? [[group, pending] as const] : [];
    });
  const deletedIds: StreamId[] = [];
  const deleteOne = (id: StreamId): number => {
    const pending = ackGroup && stream.pendingEntry(ackGroup, id);
    if (ackGroup && !pending) return Outcome.missing;
    if (ackGroup && pending) stream.removePending(ackGroup, pending);
    if (mode === 'ACKED' && (groups.some(({ lastId }) => lastId < id) || otherGroupReferences(id).length > 0))
      return Outcome.stillReferenced;
    if (mode === 'DELREF')
      for (const [group, reference] of otherGroupReferences(id)) stream.removePending(group, reference);
    const exists = stream.hasEntry(id);
    if (exists) deletedIds.push(id);
    // XACKDEL succeeds once it has acknowledged the entry, even if the entry was already deleted.
    return exists || ackGroup ? Outcome.deleted : Outcome.missing;
  };
  // Track outcomes here, because an ID may be repeated and the stream does not reflect changes until it is saved.
  const outcomeById = new IdMap<number>();
  const outcomes = ids
    .map((arg) => parseId(arg))
    .map((id) => {
      const earlierOutcome = outcomeById.get(id);
      // A repeated ID finds nothing left to acknowledge or delete, unless XDELEX had to keep the entry.
      if (earlierOutcome !== undefined)
        return !ackGroup && earlierOutcome === Outcome.stillReferenced ? Outcome.stillReferenced : Outcome.missing;
      const outcome = deleteOne(id);
      outcomeById.set(id, outcome);
      return outcome;
    });
  removeEntries(stream, deletedIds);
  stream.save(entries, key, deletedIds.length > 0 ? 'xdel' : 'quiet');
  return outcomes;
}

const idsSyntax = `${modeSyntax} IDS (numids id ...)`;

export const streamDeleteCommands: readonly RespCommand[] = define('stream', [
  {
    syntax: `xdelex key ${idsSyntax}`,
    flags: 'write fast',
    summary: 'Deletes entries, with control over consumer group references.',
    change: ([, key, ...options], entries) => deleteEntries(key!, undefined, options, entries),
    divide: divideIds(2),
  },
  {
    syntax: `xackdel key group ${idsSyntax}`,
    flags: 'write fast',
    summary: 'Acknowledges entries for a consumer group, and deletes them.',
    change: ([, key, group, ...options], entries) => deleteEntries(key!, group, options, entries),
    divide: divideIds(3),
  },
]);
