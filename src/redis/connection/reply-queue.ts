import {
  noReply,
  ok,
  queued,
  RespError,
  RespPush,
  RespReplies,
  type RespReply,
  type RespReplyWriter,
} from '#protocol/commands';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import type { ReplyReservation } from '../node/resources.ts';

/** Holds a reply's position in command order. */
export interface Slot {
  reply: RespReply | undefined;
  isDone: boolean;
  /** Whether CLIENT REPLY suppresses this reply. Pushed messages are never suppressed. */
  isSilent: boolean;
  /** The message size, if this slot holds a pushed message that is queued behind earlier replies. */
  readonly pushedBytes?: number;
  /** Set for the reply to MULTI. */
  opensTransaction?: boolean;
  /** The memory reserved for a large reply. It is released when the reply is written. */
  replyMemory?: ReplyReservation | undefined;
}

/** Returns whether the error may be written. `unanswered` returns the error's slot and all later slots. */
type OnError = (error: RespError, unanswered: () => readonly Slot[]) => boolean;

/** The initial estimate of the reply size, used until a reply has been measured. */
const initialReplyEstimateBytes = 131_072;

/**
 * Buffers a connection's replies and pushed messages so that they are written in command order. Also withholds the
 * replies to MULTI and its queued commands, and estimates the size of future replies.
 */
export class ReplyQueue {
  readonly #writer: RespReplyWriter;
  readonly #onError: OnError;
  readonly #slots: Slot[] = [];
  /** The total size of the pushed messages that are queued behind earlier replies. */
  pushedBytes = 0;
  /** The expected size of a reply, based on the largest recent ones, in bytes. */
  replyBytes: number = initialReplyEstimateBytes;
  /** Size of the most recent reply, or 0 before the first. */
  lastBytes = 0;
  /** Set when `onError` suppresses an error. No more replies are written, and the connection must close. */
  isAbandoned = false;
  /**
   * The number of MULTI and QUEUED replies held back until the next reply. They are sent or dropped together with it,
   * because ioredis does not resend a transaction for which it has received some replies.
   */
  withheldCount = 0;

  /** Calls `onError` before each error is written. If that returns false, the queue is abandoned. */
  constructor(writer: RespReplyWriter, onError: OnError) {
    this.#writer = writer;
    this.#onError = onError;
  }

  get length(): number {
    return this.#slots.length;
  }

  get last(): Slot | undefined {
    return this.#slots.at(-1);
  }

  /** Whether the queue contains an error. Any error left after `write` is waiting for an earlier command's reply. */
  get hasError(): boolean {
    return this.#slots.some(({ isDone, reply }) => isDone && reply instanceof RespError);
  }

  /** The estimated total size of the queued replies. */
  get expectedBytes(): number {
    return this.#slots.length * this.replyBytes;
  }

  /** Reserves a slot for a new command's reply. */
  reserveSlot(): Slot {
    const slot: Slot = { reply: undefined, isDone: false, isSilent: false };
    this.#slots.push(slot);
    return slot;
  }

  /** Replaces a slot returned by `reserveSlot`, keeping its position. `placeholder` must still be in the queue. */
  replace(placeholder: Slot, slot: Slot): void {
    let at = this.#slots.length - 1;
    while (this.#slots[at] !== placeholder) at--;
    this.#slots[at] = slot;
  }

  /** Adds a finished reply to a command. For messages, use `push`. */
  add(reply: RespReply, isSilent = false): void {
    this.#slots.push({ reply, isDone: true, isSilent });
  }

  /**
   * Adds a pushed message, or writes it immediately if no reply is pending. A message must not overtake a reply, or the
   * client could cache a value that the message has invalidated.
   */
  push(message: RespReply): void {
    if (this.#slots.length === 0) {
      this.releaseWithheld();
      this.#writer.write(message);
      return;
    }
    const pushedBytes = replyMemoryBytes(message);
    this.pushedBytes += pushedBytes;
    this.#slots.push({ reply: message, isDone: true, isSilent: false, pushedBytes });
  }

  /** Writes all replies up to the first unfinished one. */
  write(): void {
    let count = 0;
    while (count < this.#slots.length && this.#slots[count]!.isDone) {
      const { reply, isSilent, replyMemory, opensTransaction, pushedBytes = 0 } = this.#slots[count++]!;
      this.pushedBytes -= pushedBytes;
      replyMemory?.release();
      if (this.isAbandoned || (isSilent && !isMessage(reply)) || reply === noReply) continue;
      // Withhold the reply to one MULTI, and the QUEUED replies that directly follow it.
      const shouldWithhold = opensTransaction ? this.withheldCount === 0 : this.withheldCount > 0 && reply === queued;
      if (shouldWithhold) this.withheldCount++;
      else if (reply instanceof RespError && !this.#reportError(reply, count - 1)) this.isAbandoned = true;
      else {
        this.releaseWithheld();
        this.#encode(reply);
      }
    }
    // Unlike setting `length` to 0, `pop` keeps the array's capacity.
    if (count === this.#slots.length) while (this.#slots.length > 0) this.#slots.pop();
    else if (count > 0) this.#slots.splice(0, count);
  }

  /** Writes the replies that were held back: OK for MULTI, then QUEUED for each command. */
  releaseWithheld(): void {
    for (let at = 0; at < this.withheldCount; at++) this.#encode(at === 0 ? ok : queued);
    this.withheldCount = 0;
  }

  /** Passes the error in slot `at` to `onError`, and returns whether it may be written. */
  #reportError(error: RespError, at: number): boolean {
    return this.#onError(error, () => this.#slots.slice(at));
  }

  #encode(reply: RespReply): void {
    const lengthBefore = this.#writer.length;
    this.#writer.write(reply);
    const bytes = this.#writer.length - lengthBefore;
    // The estimate rises immediately, but decays by only one eighth per reply.
    this.replyBytes = Math.max(bytes, this.replyBytes - (this.replyBytes >> 3));
    this.lastBytes = bytes;
  }
}

/** Whether a reply is a pushed message. Subscription confirmations count as messages. */
function isMessage(reply: RespReply): boolean {
  return reply instanceof RespPush || (reply instanceof RespReplies && reply.all.every(isMessage));
}
