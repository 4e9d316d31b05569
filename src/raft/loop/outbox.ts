import type { Clock } from '#base';
import { entriesSize } from '../core/entry-size.ts';
import { type Message, MessageType, type NodeId } from '../core/message.ts';
import { fromSourceContext } from '../core/source.ts';
import type { Transport } from '../wire/transport.ts';
import { coalesce } from './coalesce.ts';

/**
 * How long a commit index waits before it is sent alone, in milliseconds. The delay restarts if any message was sent in
 * the meantime.
 */
const commitDelayMs = 2;

/**
 * Maximum delay of entries for a learner, in milliseconds. No write waits for a learner, so it receives the entries of
 * several turns together. The work of the leader for a learner then hardly depends on the number of writes.
 */
const learnerDelayMs = 10;
/** Entries for a learner are sent immediately if there are this many messages, or this many bytes in the last one. */
const maxDelayedLearnerMessages = 32;
const maxDelayedLearnerBytes = 65_536;
/** For this long after receiving entries from a follower, a learner acknowledges only once per tick. */
const sourceActiveMs = 500;

export interface OutboxOptions {
  readonly transport: Pick<Transport, 'send'>;
  readonly clock: Clock;
  readonly maxMessageBytes: number;
  /** Whether the member is a learner that is replicating normally, without probing or a snapshot. */
  readonly isFollowingLearner: (id: NodeId) => boolean;
  /** Schedules a call to `flush`. */
  readonly schedule: () => void;
}

/**
 * Collects a turn's outgoing messages and sends one batch to each node. These messages may wait for a later batch:
 * - An append that only carries a commit index. Under load, more entries follow soon, so the recipient is woken once
 *   instead of twice.
 * - Entries for a learner.
 * - An acknowledgement that tells the leader nothing new, or that no write is waiting for.
 */
export class Outbox {
  /** Number of messages that were sent. */
  sentCount = 0;
  /**
   * Whether a membership change was committed in this turn. If so, no message is delayed: a removed node might stop
   * during the delay, and the survivor of a two-node cluster cannot commit the change alone.
   */
  hasCommittedChange = false;
  readonly #options: OutboxOptions;
  /** Queued messages by recipient. The arrays are reused. */
  readonly #messages = new Map<NodeId, Message[]>();
  /** Whether a timer is running to send a delayed commit index. */
  #hasCommitTimer = false;
  /** Whether the commit index delay has elapsed. */
  #isCommitDue = false;
  /** Like the two fields above, but for entries sent to learners. */
  #hasLearnerTimer = false;
  #areLearnersDue = false;
  /** The highest acknowledgement of an append so far, with its receiver and term. */
  #highestAck: Pick<Message, 'to' | 'term' | 'index'> = { to: 0, term: 0, index: 0 };
  /** The latest acknowledgement that can wait, because it is redundant or its entries came from a follower. */
  #delayedAck: Message | undefined;
  /** Until this time, this learner counts as replicating from a follower (its source) instead of the leader. */
  #hasSourceUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  /** Records that this learner has received entries from a follower. See `core/source.ts`. */
  onSourceEntries(): void {
    this.#hasSourceUntilMs = this.#options.clock.monotonicMs() + sourceActiveMs;
  }

  /** Queues a message for the next `flush`. Of the acknowledgements that can wait, only the latest is kept. */
  enqueue(message: Message): void {
    if (message.type === MessageType.appendResponse && !message.reject) {
      // While a follower supplies the entries, no commit waits for this learner. Delay the acknowledgement, and mark it
      // so that the leader does not send the same entries.
      if (this.#options.clock.monotonicMs() < this.#hasSourceUntilMs) {
        this.#delayedAck = { ...message, context: fromSourceContext };
        return;
      }
      if (this.#isRedundantAck(message)) {
        this.#delayedAck = message;
        return;
      }
      this.#highestAck = { to: message.to, term: message.term, index: message.index };
      this.#delayedAck = undefined;
    }
    const messages = this.#messages.get(message.to);
    if (messages === undefined) this.#messages.set(message.to, [message]);
    else messages.push(message);
  }

  /** Queues the delayed acknowledgement, if there is one. Call on every tick. */
  tick(): void {
    this.#enqueueDelayedAck(/* isDue */ true);
  }

  /** Sends the messages that cannot wait. Call it at the end of each turn. */
  flush(): void {
    this.#enqueueDelayedAck(/* isDue */ false);
    for (const [to, messages] of this.#messages) {
      if (messages.length === 0) continue;
      if (this.#mayDelayForLearner(to, messages)) {
        this.#delayLearners();
        continue;
      }
      const coalesced = coalesce(messages, this.#options.maxMessageBytes);
      if (coalesced.length === 1 && this.#mayDelayCommit(coalesced[0]!)) {
        messages.splice(0, messages.length, coalesced[0]!);
        this.#delayCommit();
        continue;
      }
      this.#sendTo(to, coalesced);
    }
    this.#isCommitDue = false;
    this.#areLearnersDue = false;
  }

  /** Sends the delayed messages for one node now. */
  flushTo(to: NodeId): void {
    const messages = this.#messages.get(to);
    if (messages?.length) this.#sendTo(to, coalesce(messages, this.#options.maxMessageBytes));
  }

  #sendTo(to: NodeId, messages: readonly Message[]): void {
    this.sentCount += messages.length;
    this.#options.transport.send(to, messages);
    this.#messages.get(to)!.length = 0;
  }

  /**
   * Whether an earlier acknowledgement covers this one, as with the response to an append that only carries a commit
   * index. A redundant acknowledgement is still sent, in case the earlier one was lost, but only with the next message
   * to the leader or at the next tick. If writes arrive one at a time, this saves a third of all messages.
   */
  #isRedundantAck({ to, term, index }: Message): boolean {
    const highest = this.#highestAck;
    return to === highest.to && term === highest.term && index <= highest.index;
  }

  /** Queues the delayed acknowledgement if other messages are queued for the same node, or if `isDue` is set. */
  #enqueueDelayedAck(isDue: boolean): void {
    const message = this.#delayedAck;
    if (message === undefined) return;
    const messages = this.#messages.get(message.to) ?? [];
    if (messages.length === 0 && !isDue) return;
    messages.push(message);
    this.#messages.set(message.to, messages);
    this.#delayedAck = undefined;
  }

  /** Whether an append that only carries a commit index can wait for `commitDelayMs`. */
  #mayDelayCommit({ type, entries }: Message): boolean {
    return type === MessageType.append && entries.length === 0 && !this.hasCommittedChange && !this.#isCommitDue;
  }

  #delayCommit(): void {
    if (this.#hasCommitTimer) return;
    this.#hasCommitTimer = true;
    const sentBefore = this.sentCount;
    this.#options.clock.after(commitDelayMs, () => {
      this.#hasCommitTimer = false;
      // Messages were sent meanwhile, so a commit index that is waiting now may be newer. Restart the delay.
      if (this.sentCount !== sentBefore) return this.#delayCommit();
      this.#isCommitDue = true;
      this.#options.schedule();
    });
  }

  /**
   * Whether these messages can wait for `learnerDelayMs`. Every other message, such as the response to a learner's
   * read, is sent immediately, together with the entries that it needs.
   */
  #mayDelayForLearner(to: NodeId, messages: readonly Message[]): boolean {
    if (this.#areLearnersDue || this.hasCommittedChange || !this.#options.isFollowingLearner(to)) return false;
    if (messages.length >= maxDelayedLearnerMessages || entriesSize(messages.at(-1)!.entries) >= maxDelayedLearnerBytes)
      return false;
    return messages.every(({ type }) => type === MessageType.append);
  }

  #delayLearners(): void {
    if (this.#hasLearnerTimer) return;
    this.#hasLearnerTimer = true;
    this.#options.clock.after(learnerDelayMs, () => {
      this.#hasLearnerTimer = false;
      this.#areLearnersDue = true;
      this.#options.schedule();
    });
  }
}
