/** XCLAIM and XAUTOCLAIM, and the logic shared by all commands that deliver entries to a consumer. */
import { utf8 } from '#base';
import { RespError, type RespReply } from '#protocol/commands';
import { canBeFull } from '#store';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { keywordOf, requireInteger, syntaxError, textOf } from '../syntax/arguments.ts';
import type { Stream } from './stream-data.ts';
import { requireGroup } from './stream-groups.ts';
import { IdMap, idBytesOf, idText, maxStreamId, parseId, parseIdRange, type StreamId } from './stream-ids.ts';
import type { Group, PendingEntry } from './stream-items.ts';

interface ClaimOptions {
  /** The Unix time to record as the last delivery. */
  readonly deliveredMs: number;
  /** The delivery count from RETRYCOUNT. If undefined, the count is incremented, except with JUSTID. */
  readonly deliveries: number | undefined;
  /** Set by FORCE: an entry is claimed even if it is not pending. */
  readonly isForced: boolean;
  /** Set by JUSTID: the reply contains only IDs. */
  readonly isJustId: boolean;
}

/** The index of the first ID in XCLAIM's arguments. */
const firstIdAt = 5;
const digitZero = 0x30;
const digitNine = 0x39;

/** Returns a pending entry as it will be once `consumer` has claimed it. */
function afterClaim(pending: PendingEntry, consumer: Uint8Array, options: ClaimOptions): PendingEntry {
  const deliveries = options.deliveries ?? pending.deliveries + (options.isJustId ? 0 : 1);
  return { id: pending.id, consumer, deliveredMs: options.deliveredMs, deliveries };
}

/** Whether a pending entry was delivered too recently to be claimed. Always false for a deleted entry. */
function isTooRecent(stream: Stream, { id, deliveredMs }: PendingEntry, cutoffAtMs: number): boolean {
  return deliveredMs > cutoffAtMs && stream.hasEntry(id);
}

/**
 * Assigns a pending entry to a consumer, and returns its reply. If the stream entry was deleted, removes the pending
 * entry and returns undefined. `isCreatedByForce` means that `pending` is not stored yet.
 */
function claimOne(
  stream: Stream,
  group: Group,
  pending: PendingEntry,
  consumer: Uint8Array,
  options: ClaimOptions,
  isCreatedByForce = false,
): RespReply | undefined {
  const { id } = pending;
  const reply = options.isJustId ? stream.hasEntry(id) && idBytesOf(id) : stream.entryReply(id);
  if (!reply) {
    stream.removePending(group, pending);
    return undefined;
  }
  stream.putPending(group, afterClaim(pending, consumer, options), isCreatedByForce ? undefined : pending);
  return reply;
}

/** Whether an XCLAIM argument is an option, meaning that it does not start like an ID. */
function isOption(arg: Uint8Array): boolean {
  // Test for a leading digit first, which avoids decoding. White space and a plus sign may also precede an ID.
  return !(arg[0]! >= digitZero && arg[0]! <= digitNine) && !/^[\t-\r ]*\+?\d/.test(textOf(arg));
}

/** Parses the XCLAIM options that follow the IDs. `lastId` is the value of LASTID. Throws a `RespError`. */
function parseClaimOptions(args: Arguments, nowMs: number): ClaimOptions & { readonly lastId: StreamId | undefined } {
  let deliveredMs = nowMs;
  let deliveries: number | undefined;
  let isForced = false;
  let isJustId = false;
  let lastId: StreamId | undefined;
  for (let at = 0; at < args.length; at++) {
    const option = keywordOf(args[at]);
    const hasValue = at + 1 < args.length;
    const description = `${option} option argument for XCLAIM`;
    if (option === 'FORCE') isForced = true;
    else if (option === 'JUSTID') isJustId = true;
    else if (option === 'IDLE' && hasValue) deliveredMs = nowMs - parseNumber(args[++at], description);
    else if (option === 'TIME' && hasValue) deliveredMs = parseNumber(args[++at], description);
    else if (option === 'RETRYCOUNT' && hasValue) {
      const retryCount = parseNumber(args[++at], description);
      deliveries = retryCount < 0 ? undefined : retryCount;
    } else if (option === 'LASTID' && hasValue) lastId = parseId(args[++at]!);
    else throw new RespError(`ERR Unrecognized XCLAIM option '${textOf(args[at]!)}'`);
  }
  // As in Redis, a negative or future time is not an error, because the client's clock may differ from ours.
  if (deliveredMs < 0 || deliveredMs > nowMs) deliveredMs = nowMs;
  return { deliveredMs, deliveries, isForced, isJustId, lastId };
}

/** Implements XCLAIM. */
function claim(args: Arguments, entries: Entries): RespReply {
  const [, key, groupName, consumer, minIdleTime, ...rest] = args as [Uint8Array, ...Uint8Array[]];
  const [stream, group] = requireGroup(entries, key!, groupName!);
  const minIdleMs = Math.max(0, parseNumber(minIdleTime, 'min-idle-time argument for XCLAIM'));
  const firstOptionAt = rest.findIndex(isOption);
  const ids = (firstOptionAt < 0 ? rest : rest.slice(0, firstOptionAt)).map((id) => parseId(id));
  const { nowMs } = entries;
  const options = parseClaimOptions(rest.slice(ids.length), nowMs);
  const { lastId } = options;
  if (lastId !== undefined && lastId > group.lastId) stream.putGroup({ ...group, lastId });
  const replies: RespReply[] = [];
  // Track claims here, because an ID may be repeated and the stream does not reflect changes until it is saved.
  const claimsById = new IdMap<PendingEntry>();
  for (const id of ids) {
    const existing = claimsById.get(id) ?? stream.pendingEntry(group, id);
    if (existing && isTooRecent(stream, existing, nowMs - minIdleMs)) continue;
    const isCreatedByForce = !existing && options.isForced && stream.hasEntry(id);
    if (!existing && !isCreatedByForce) continue;
    const pending = existing ?? { id, consumer: consumer!, deliveredMs: nowMs, deliveries: 1 };
    const reply = claimOne(stream, group, pending, consumer!, options, isCreatedByForce);
    if (reply === undefined) continue;
    replies.push(reply);
    claimsById.set(id, afterClaim(pending, consumer!, options));
  }
  saveConsumer(stream, group, consumer!, entries, key!, replies.length > 0 ? 'served' : 'empty');
  return replies;
}

/** Minimum interval between updates of an idle consumer's last-seen time, because each update is a write. */
const seenIntervalMs = 1_000;

/**
 * Saves a stream's changes and records the consumer's activity, creating the consumer if needed. `outcome` is `served`
 * if it received new or claimed entries, `history` if it reread pending entries, and otherwise `empty`.
 *
 * As in Redis, this succeeds in a full cache. Otherwise consumers could not drain the queue that filled it.
 */
export function saveConsumer(
  stream: Stream,
  group: Group,
  consumerName: Uint8Array,
  entries: Entries,
  key: Uint8Array,
  outcome: 'served' | 'history' | 'empty',
): void {
  const { nowMs } = entries;
  // Permission to exceed the limit covers the whole transaction, so do not request it on behalf of earlier writes.
  if (entries.allowOverLimit && entries.written.bytes === 0 && isAlmostFull(entries)) entries.allowOverLimit();
  const existing = stream.consumer(group, consumerName);
  const shouldRecordActivity = outcome !== 'empty' || !existing || nowMs - existing.seenMs >= seenIntervalMs;
  if (shouldRecordActivity) {
    const activeMs = outcome === 'served' ? nowMs : existing?.activeMs;
    stream.putConsumer(group, { name: consumerName, seenMs: nowMs, activeMs });
  }
  stream.save(entries, key, existing ? 'quiet' : 'xgroup-createconsumer');
}

/** An upper bound on the store memory for the pending entries that one command creates. */
const maxDeliveryBytes = 8 * 1_048_576;

/**
 * Whether a delivery may need to exceed the memory limit. Exceeding the limit costs a separate log entry, so the
 * caller asks for permission only if the cache is almost full.
 */
function isAlmostFull({ server }: Entries): boolean {
  const { eviction, usage } = server.data;
  return canBeFull(eviction) && (usage.keptBytes?.() ?? 0) + maxDeliveryBytes > usage.stats().maxBytes;
}

/**
 * Returns how many entries one command may deliver. Each is logged with the consumer's name and an estimated 140 bytes
 * of overhead, and the total should stay within about 2 MB.
 */
export function maxEntriesPerDelivery(consumer: Uint8Array): number {
  return Math.min(10_000, Math.ceil(1_900_000 / (consumer.length + 140)));
}

function parseNumber(argument: Uint8Array | undefined, description: string): number {
  return Number(requireInteger(argument, `ERR Invalid ${description}`));
}

const defaultAutoClaimCount = 100;
/** Redis rejects a COUNT of this size or more. */
const autoClaimCountLimit = 2 ** 59;

/** Parses `[COUNT count] [JUSTID]`. Throws a `RespError`. */
function parseAutoClaimOptions(options: Arguments): { readonly count: number; readonly isJustId: boolean } {
  let count = defaultAutoClaimCount;
  let isJustId = false;
  for (let at = 0; at < options.length; at++) {
    const option = keywordOf(options[at]);
    if (option === 'JUSTID') isJustId = true;
    else if (option === 'COUNT' && at + 1 < options.length) {
      count = Number(requireInteger(options[++at], 'ERR COUNT must be > 0'));
      if (count < 1 || count >= autoClaimCountLimit) throw new RespError('ERR COUNT must be > 0');
    } else throw syntaxError();
  }
  return { count, isJustId };
}

/** Implements XAUTOCLAIM. The reply starts with the ID to continue from, which is 0-0 once the scan is complete. */
function autoClaim(args: Arguments, entries: Entries): RespReply {
  const [, key, groupName, consumer, minIdleTime, start, ...options] = args;
  const minIdleMs = Math.max(0, parseNumber(minIdleTime, 'min-idle-time argument for XAUTOCLAIM'));
  const [from] = parseIdRange(start!, utf8('+'));
  const { count, isJustId } = parseAutoClaimOptions(options);
  const [stream, group] = requireGroup(entries, key!, groupName!);
  const { nowMs } = entries;
  const claimOptions = { deliveredMs: nowMs, deliveries: undefined, isForced: false, isJustId };
  const replies: RespReply[] = [];
  const deletedIds: RespReply[] = [];
  const maxCount = Math.min(count, maxEntriesPerDelivery(consumer!));
  // As in Redis, scan at most ten times as many entries as were requested.
  const maxScannedCount = 10 * maxCount;
  let scannedCount = 0;
  let cursor = 0n;
  for (const pending of stream.searchPending(group, { from, to: maxStreamId })) {
    if (replies.length + deletedIds.length === maxCount || scannedCount === maxScannedCount) {
      cursor = pending.id;
      break;
    }
    scannedCount++;
    if (isTooRecent(stream, pending, nowMs - minIdleMs)) continue;
    const reply = claimOne(stream, group, pending, consumer!, claimOptions);
    if (reply === undefined) deletedIds.push(utf8(idText(pending.id)));
    else replies.push(reply);
  }
  saveConsumer(stream, group, consumer!, entries, key!, replies.length > 0 ? 'served' : 'empty');
  return [utf8(idText(cursor)), replies, deletedIds];
}

export const streamClaimCommands: readonly RespCommand[] = define('stream', [
  {
    syntax:
      'xclaim key group consumer min-idle-time id ... [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]',
    flags: 'write fast',
    summary: 'Transfers pending entries to another consumer.',
    change: claim,
    divide: (args) => {
      const to = args.findIndex((arg, at) => at >= firstIdAt && isOption(arg));
      return { from: firstIdAt, to: to < 0 ? args.length : to, check: parseId };
    },
  },
  {
    syntax: 'xautoclaim key group consumer min-idle-time start [COUNT count] [JUSTID]',
    flags: 'write fast',
    summary: 'Claims entries that a consumer has not acknowledged in time.',
    change: autoClaim,
  },
]);
