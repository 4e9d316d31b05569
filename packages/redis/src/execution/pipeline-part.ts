import { DcacheError, type RespError, type RespReply, smallBytes, toDcacheError } from '@dcache/protocol/commands';
import type { Entries } from '../command/command.js';
import { bytesOf } from '../node/reply-bytes.js';
import { failureOf } from '../syntax/errors.js';
import { forPart } from './entries.js';
import { isOverfull } from './job-batch.js';

/** Time after which no further command begins, in milliseconds. */
const maxMs = 10;
/** The same for the size of the replies, so that they rarely need a reservation of memory. In bytes. */
const maxBytes = smallBytes * 0.75;
/** The same for the size of the writes. */
const maxWritten = 131_072;
/** The same with keyspace notifications. It is below the limit of `PendingWrites`, so that each write has its notification. */
const maxTold = 32_768;
/** Larger writes can exceed the smallest cache. Its refusal must concern one command, and not all that share the transaction. */
const maxShared = 524_288;

/**
 * Runs pipelined commands one after the other, each on the result of the earlier ones. Returns the replies of those that ran,
 * at least one. The others need a transaction of their own: large values must not delay other clients, and the limit for
 * what a transaction reads must not make a command fail that would succeed alone. If it throws, none of them may have an effect.
 */
export function runPipelinePart<One, Reply extends RespReply>(
  all: readonly One[],
  entries: Entries,
  run: (one: One, entries: Entries) => Reply,
): readonly (Reply | RespError)[] {
  const { cache, clock, notifications } = entries.server;
  const endMs = clock.monotonicMs() + maxMs;
  const replies: (Reply | RespError)[] = [];
  const lastWritten = notifications.isOn ? maxTold : maxWritten;
  const isAlone = all.length === 1 || isOverfull(cache);
  let bytes = 0;
  const firstWritten = entries.written.bytes;
  let hasEffect = false;
  const later: Entries['later'] = (effect) => {
    hasEffect = true;
    entries.later(effect);
  };
  // A script that may exceed the limit of the cache does so alone.
  const own = forPart(entries, later, all.length === 1 ? entries.exceed : undefined);
  for (const one of all) {
    const before = entries.written.bytes;
    hasEffect = false;
    try {
      replies.push(run(one, own));
    } catch (error) {
      hasEffect ||= entries.written.bytes > before;
      if (replies.length > 0 && !hasEffect && toDcacheError(error).code === 'too-large') break;
      replies.push(failureOf(error));
    }
    const written = entries.written.bytes - firstWritten;
    if (written > maxShared && all.length > 1)
      throw new DcacheError('too-large', 'the command needs a transaction of its own');
    bytes += bytesOf(replies.at(-1));
    if (isAlone || bytes > maxBytes || written > lastWritten || clock.monotonicMs() >= endMs) break;
  }
  return replies;
}
