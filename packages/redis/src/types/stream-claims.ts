/** XCLAIM and XAUTOCLAIM, and the logic shared by all commands that deliver entries to a consumer. */
import { utf8 } from '@dcache/base';
import { RespError, type RespReply } from '@dcache/protocol/commands';
import { canBeFull } from '@dcache/store';
import type { Arguments, Entries, RespCommand } from '../command/command.js';
import { define } from '../command/define.js';
import { keywordOf, requireInteger, syntaxError, textOf } from '../syntax/arguments.js';
import type { Stream } from './stream-data.js';
import { requireGroup } from './stream-groups.js';
import { IdMap, idText, maxStreamId, parseId, parseIdRange, type StreamId } from './stream-ids.js';
import type { Group, PendingEntry } from './stream-items.js';
import { entryReply } from './streams.js';

interface ClaimOptions {
  readonly deliveredMs: number;
  /** The delivery count from RETRYCOUNT. If undefined, the count is incremented, except with JUSTID. */
  readonly deliveries: number | undefined;
  readonly isForced: boolean;
  readonly isJustId: boolean;
}

function afterClaim(old: PendingEntry, consumer: Uint8Array, claim: ClaimOptions): PendingEntry {
  const deliveries = claim.deliveries ?? old.deliveries + (claim.isJustId ? 0 : 1);
  return { id: old.id, consumer, deliveredMs: claim.deliveredMs, deliveries };
}

/** Whether a pending entry was delivered too recently to be claimed. Always false for a deleted entry. */
function isTooRecent(stream: Stream, { id, deliveredMs }: PendingEntry, cutoffAtMs: number): boolean {
  return deliveredMs > cutoffAtMs && stream.hasEntry(id);
}

/**
 * Assigns a pending entry to a consumer, and returns its reply. If the stream entry was deleted, removes the pending
 * entry and returns undefined. `isNew` means that FORCE created `old`, so it is not stored yet.
 */
function claimOne(
  stream: Stream,
  group: Group,
  old: PendingEntry,
  consumer: Uint8Array,
  claim: ClaimOptions,
  isNew = false,
): RespReply | undefined {
  const entry = stream.entry(old.id);
  if (!entry) {
    stream.removePending(group, old);
    return undefined;
  }
  stream.putPending(group, afterClaim(old, consumer, claim), isNew ? undefined : old);
  return claim.isJustId ? utf8(idText(old.id)) : entryReply(entry);
}

/** Whether an XCLAIM argument is an option, meaning that it does not start like an ID. */
function isOption(arg: Uint8Array): boolean {
  // Test for a leading digit first, which avoids decoding. White space and a plus sign may also precede an ID.
  return !(arg[0]! >= 0x30 && arg[0]! <= 0x39) && !/^[\t-\r ]*\+?\d/.test(textOf(arg));
}

function claim(args: Arguments, entries: Entries): RespReply {
  const [, key, name, consumer, idle, ...rest] = args as [Uint8Array, ...Uint8Array[]];
  const [stream, group] = requireGroup(entries, key!, name!);
  const minIdleMs = Math.max(0, parseNumber(idle, 'min-idle-time argument for XCLAIM'));
  const firstOptionAt = rest.findIndex(isOption);
  const ids = (firstOptionAt < 0 ? rest : rest.slice(0, firstOptionAt)).map((id) => parseId(id));
  const { nowMs } = entries;
  let claimOptions: ClaimOptions = { deliveredMs: nowMs, deliveries: undefined, isForced: false, isJustId: false };
  let last: StreamId | undefined;
  for (let at = firstOptionAt < 0 ? rest.length : firstOptionAt; at < rest.length; at++) {
    const option = keywordOf(rest[at]);
    const value = rest[at + 1];
    if (option === 'FORCE') claimOptions = { ...claimOptions, isForced: true };
    else if (option === 'JUSTID') claimOptions = { ...claimOptions, isJustId: true };
    else if (!value) throw new RespError(`ERR Unrecognized XCLAIM option '${textOf(rest[at]!)}'`);
    else {
      const number = (): number => parseNumber(value, `${option} option argument for XCLAIM`);
      if (option === 'IDLE') claimOptions = { ...claimOptions, deliveredMs: nowMs - number() };
      else if (option === 'TIME') claimOptions = { ...claimOptions, deliveredMs: number() };
      else if (option === 'RETRYCOUNT')
        claimOptions = { ...claimOptions, deliveries: number() < 0 ? undefined : number() };
      else if (option === 'LASTID') last = parseId(value);
      else throw new RespError(`ERR Unrecognized XCLAIM option '${textOf(rest[at]!)}'`);
      at++;
    }
  }
  claimOptions = {
    ...claimOptions,
    deliveredMs: claimOptions.deliveredMs < 0 ? nowMs : Math.min(nowMs, claimOptions.deliveredMs),
  };
  if (last !== undefined && last > group.lastId) stream.putGroup({ ...group, lastId: last });
  const replies: RespReply[] = [];
  // Track claims here, because an ID may be repeated and the stream does not reflect changes until it is saved.
  const claimsById = new IdMap<PendingEntry>();
  for (const id of ids) {
    const old = claimsById.get(id) ?? stream.pendingEntry(group, id);
    if (!old && !claimOptions.isForced) continue;
    if (old && isTooRecent(stream, old, nowMs - minIdleMs)) continue;
    if (!old && !stream.entry(id)) continue;
    const pending = old ?? { id, consumer: consumer!, deliveredMs: nowMs, deliveries: 1 };
    const reply = claimOne(stream, group, pending, consumer!, claimOptions, !old);
    if (reply === undefined) continue;
    replies.push(reply);
    claimsById.set(id, afterClaim(pending, consumer!, claimOptions));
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
  name: Uint8Array,
  entries: Entries,
  key: Uint8Array,
  outcome: 'served' | 'history' | 'empty',
): void {
  const { nowMs } = entries;
  if (entries.allowOverLimit && entries.written.bytes === 0 && isAlmostFull(entries)) entries.allowOverLimit();
  const old = stream.consumer(group, name);
  const shouldRecordActivity = outcome !== 'empty' || old === undefined || nowMs - old.seenMs >= seenIntervalMs;
  if (shouldRecordActivity)
    stream.putConsumer(group, { name, seenMs: nowMs, activeMs: outcome === 'served' ? nowMs : old?.activeMs });
  stream.save(entries, key, old ? 'quiet' : 'xgroup-createconsumer');
}

/** An upper bound on the store memory for the pending entries that one command creates. */
const maxDeliveryBytes = 8 * 1_048_576;

/**
 * Whether a delivery may need to exceed the memory limit. That costs a separate log entry, so it is avoided if
 * possible.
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

function autoClaim(args: Arguments, entries: Entries): RespReply {
  const [, key, name, consumer, idle, start, ...options] = args as [Uint8Array, ...Uint8Array[]];
  const minIdleMs = Math.max(0, parseNumber(idle, 'min-idle-time argument for XAUTOCLAIM'));
  const [from] = parseIdRange(start!, utf8('+'));
  let maxCount = 100;
  let isJustId = false;
  for (let at = 0; at < options.length; at++) {
    const option = keywordOf(options[at]);
    if (option === 'JUSTID') isJustId = true;
    else if (option === 'COUNT' && at + 1 < options.length) {
      maxCount = Number(requireInteger(options[++at], 'ERR COUNT must be > 0'));
      if (maxCount < 1 || maxCount >= 2 ** 59) throw new RespError('ERR COUNT must be > 0');
    } else throw syntaxError();
  }
  const [stream, group] = requireGroup(entries, key!, name!);
  const { nowMs } = entries;
  const claimOptions = { deliveredMs: nowMs, deliveries: undefined, isForced: false, isJustId };
  const replies: RespReply[] = [];
  const deleted: RespReply[] = [];
  maxCount = Math.min(maxCount, maxEntriesPerDelivery(consumer!));
  // As in Redis, scan at most ten times as many entries as were requested.
  let scannedCount = 0;
  let next = 0n;
  for (const old of stream.searchPending(group, { from, to: maxStreamId })) {
    if (replies.length + deleted.length === maxCount || scannedCount++ === 10 * maxCount) {
      next = old.id;
      break;
    }
    if (isTooRecent(stream, old, nowMs - minIdleMs)) continue;
    const reply = claimOne(stream, group, old, consumer!, claimOptions);
    if (reply === undefined) deleted.push(utf8(idText(old.id)));
    else replies.push(reply);
  }
  saveConsumer(stream, group, consumer!, entries, key!, replies.length > 0 ? 'served' : 'empty');
  return [utf8(idText(next)), replies, deleted];
}

export const streamClaimCommands: readonly RespCommand[] = define('stream', [
  {
    syntax:
      'xclaim key group consumer min-idle-time id ... [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]',
    flags: 'write fast',
    summary: 'Transfers pending entries to another consumer.',
    change: claim,
    divide: (args) => {
      const to = args.findIndex((arg, at) => at >= 5 && isOption(arg));
      return { from: 5, to: to < 0 ? args.length : to, check: parseId };
    },
  },
  {
    syntax: 'xautoclaim key group consumer min-idle-time start [COUNT count] [JUSTID]',
    flags: 'write fast',
    summary: 'Claims entries that a consumer has not acknowledged in time.',
    change: autoClaim,
  },
]);
