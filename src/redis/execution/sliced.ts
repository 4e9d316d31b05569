/**
 * Splits a command with a very long list of independent keys or IDs into several smaller commands, called slices
 * (docs/design/commands.md#large-commands).
 */
import { DcacheError, isUnknownOutcome, RespError, type RespReply } from '#protocol/commands';
import { maxReadBytes, readLimitError } from '#state';
import type { Arguments, Division } from '../command/command.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { encodeIfLarge } from './listing.ts';
import { runTask } from './run-task.ts';
import { maxGroupedArguments, nestedOwner, Step } from './step.ts';
import { writeAlone } from './write-batch.ts';

/** Runs the slices sequentially. Continues even if the client disconnects, so that the whole command is applied. */
export async function runInSlices(step: Step, { from, to, isCounted, check }: Division): Promise<RespReply> {
  const { args, owner } = step;
  const { slices: timeSlices } = owner.client.server.resources;
  const sliceAt = (at: number): Arguments => args.slice(at, Math.min(to, at + maxGroupedArguments));
  // Validate everything first, so that an invalid argument rejects the whole command.
  if (check)
    for (let at = from; at < to; at += maxGroupedArguments) {
      for (const arg of sliceAt(at)) check(arg);
      await timeSlices.next();
    }
  const replies: RespReply[] = [];
  let totalReplyBytes = 0;
  for (let at = from; at < to; at += maxGroupedArguments) {
    const list = sliceAt(at);
    // If a count precedes the list, replace it with the length of this slice.
    const head = isCounted ? [...args.slice(0, from - 1), Buffer.from(`${list.length}`)] : args.slice(0, from);
    try {
      if (totalReplyBytes > maxReadBytes) throw readLimitError();
      // Only the first slice may be dropped if the client gives up.
      if (at > from) owner.client.appliedInput = owner.client.inputCount;
      replies.push(await runSlice(step, [...head, ...list, ...args.slice(to)]));
    } catch (error) {
      const isRefusal = error instanceof DcacheError || error instanceof RespError;
      throw at > from && isRefusal ? partialFailureError(at - from, error) : error;
    }
    totalReplyBytes += replyMemoryBytes(replies.at(-1));
    step.openReplyMemory().hold(totalReplyBytes);
    await timeSlices.next();
  }
  // The slices reply either with counts, which are added, or with arrays, which are joined.
  if (!Array.isArray(replies[0])) return replies.reduce((sum: number, reply) => sum + Number(reply), 0);
  return encodeIfLarge(replies.flat(), owner.client.writer.version, () => step.openReplyMemory().nextTurn());
}

/** Runs one slice as a command of its own, either as a plain write or as a task on the leader. */
async function runSlice({ owner, requested, database, trackKeys }: Step, args: Arguments): Promise<RespReply> {
  const slice = new Step(nestedOwner(owner), requested, args, database, trackKeys);
  for (const arg of args) slice.bytes += arg.length;
  try {
    if (requested.kind === 'write' && !requested.fallbackFor?.(args)) return await writeAlone(slice);
    while (!slice.isDone) await runTask([slice], { replyBytes: 0 });
    if (slice.error !== undefined) throw slice.error;
    return slice.reply;
  } finally {
    slice.replyMemory?.release();
  }
}

/** The error for a command that failed after its first `count` keys or items were applied. */
function partialFailureError(count: number, cause: DcacheError | RespError): DcacheError {
  const message = `the command was applied to the first ${count} keys or items, and then failed: ${cause.message}`;
  // Whether the message already says that the outcome is unknown.
  const statesOutcome =
    cause instanceof DcacheError ? isUnknownOutcome(cause.code) : cause.message.startsWith('UNKNOWN ');
  return new DcacheError('unknown-outcome', message, { cause, statesOutcome });
}
