import { BatchDelay, ByteReader, ByteWriter, type Clock, equalBytes } from '#base';
import { DcacheError, RelayTopic } from '#protocol/commands';
import type { RespStream, StreamFailure } from '../node/message-stream.ts';
import type { RespRelay } from '../node/relay.ts';
import {
  decodeBatch,
  encodeBatch,
  encodeBatches,
  type Message,
  maxBatchBytes,
  sizeOfMessages,
} from './message-batch.ts';
import type { MessageOrder } from './message-order.ts';
import type { RemoteSubscribers } from './remote-subscribers.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { Tracking } from './tracking.ts';

export interface PublisherContext {
  readonly relay: RespRelay;
  /** Undefined if an engine holds the data, and in the test server. */
  readonly stream: RespStream | undefined;
  readonly subscriptions: Subscriptions;
  readonly remoteSubscribers: RemoteSubscribers | undefined;
  readonly order: MessageOrder;
  readonly tracking: Pick<Tracking, 'sendBatches'>;
  readonly clock: Clock;
  /** Called when this node has missed messages. */
  readonly onGap: () => void;
}

/** New messages are rejected while the queue exceeds this multiple of the stream's `backlogBytes`. */
const maxQueuedBacklogs = 4;

/** Consecutive messages from one client. A publication without messages acts as a barrier. */
interface Publication {
  readonly messages: readonly Message[];
  readonly bytes: number;
  /** The publication waits until all holds (see `holdMessages`) up to this number are released. */
  readonly lastHold: number;
  readonly resolve: (counts: readonly number[]) => void;
  readonly reject: (error: DcacheError) => void;
}

/**
 * Publishes messages from this node's clients, and delivers messages from all nodes.
 *
 * In a cluster, every message goes through the leader's `RespStream`. A single node delivers directly. So do test
 * server nodes, which share a process and have no leader.
 */
export class Publisher {
  readonly #context: PublisherContext;
  /** Briefly defers a small batch, so that more messages can join it. */
  readonly #batchDelay: BatchDelay;
  #queue: Publication[] = [];
  #queuedBytes = 0;
  /** The publications in the in-flight request. */
  #inFlight: readonly Publication[] = [];
  #isFlushScheduled = false;
  /** The sequence numbers of the unreleased holds (see `holdMessages`), in ascending order. */
  readonly #holds = new Set<number>();
  /** The sequence number of the latest hold, or 0 before the first. */
  #lastHold = 0;
  /** Collects messages while a log entry's effects run. */
  #committedMessages: Message[] | undefined;

  constructor(context: PublisherContext) {
    this.#context = context;
    this.#batchDelay = new BatchDelay(context.clock);
    if (!context.stream) return;
    context.stream.listener = {
      count: (body) => this.#encodeReceiverCounts(body),
      deliver: (body, counts) => this.#onBatch(body, counts),
      fail: (failure) => this.#failInFlight(failure),
      gap: context.onGap,
    };
  }

  /** Whether messages currently go through the stream. If not, use `publishDirectly`. */
  get usesStream(): boolean {
    return this.#context.stream?.isUsed ?? false;
  }

  /** The number of subscriptions that a message reaches on all nodes. It is exact on the leader. */
  countReceivers({ kind, channel }: Pick<Message, 'kind' | 'channel'>): number {
    const { subscriptions, remoteSubscribers } = this.#context;
    return subscriptions.countReceivers(kind, channel) + (remoteSubscribers?.countReceivers(kind, channel) ?? 0);
  }

  /**
   * Publishes messages, and resolves with the receiver count for each. The caller must not modify the messages' buffers
   * until then. Rejects with a `DcacheError`.
   */
  publish(messages: readonly Message[]): Promise<readonly number[]> {
    return this.#enqueue(messages, this.#lastHold);
  }

  /** Makes an empty round trip to the leader, ignoring holds. Rejects with a `DcacheError`. */
  roundTrip(): Promise<unknown> {
    // Holds are numbered from 1, so a `lastHold` of 0 waits for none.
    return this.#enqueue([], 0);
  }

  /** Delays the messages that are published from now on, until the returned function is called. */
  holdMessages(): () => void {
    const hold = ++this.#lastHold;
    this.#holds.add(hold);
    return () => {
      this.#holds.delete(hold);
      this.#scheduleFlush();
    };
  }

  #enqueue(messages: readonly Message[], lastHold: number): Promise<readonly number[]> {
    const bytes = sizeOfMessages(messages);
    return new Promise((resolve, reject) => {
      if (bytes > 0 && this.#queuedBytes > maxQueuedBacklogs * this.#context.stream!.backlogBytes)
        throw new DcacheError(
          'busy',
          `cannot publish because ${this.#queuedBytes} bytes of messages are waiting for the leader; try again in a moment`,
        );
      this.#queue.push({ messages, bytes, lastHold, resolve, reject });
      this.#queuedBytes += bytes;
      this.#scheduleFlush();
    });
  }

  /**
   * Resolves when this node has delivered every message that was published before the call. Rejects with a
   * `DcacheError`.
   */
  async barrier(): Promise<void> {
    await this.roundTrip();
    await this.#context.order.drained();
  }

  /** Publishes without going through the leader. Returns the number of receivers. */
  publishDirectly({ kind, revision, channel, payload }: Message): number {
    const { relay, remoteSubscribers, order } = this.#context;
    // Copy the arguments, because small arguments are views of the receive buffer.
    const parts = [new Uint8Array(channel), new Uint8Array(payload)] as const;
    const topic = kind === 'shard' ? RelayTopic.publishShard : RelayTopic.publish;
    relay.send({ topic, parts: revision === 0 ? parts : [...parts, new ByteWriter(8).varint(revision).copy()] });
    if (order.isDue(revision))
      return this.#deliverNow(kind, ...parts) + (remoteSubscribers?.countReceivers(kind, channel) ?? 0);
    this.deliver({ kind, revision, channel: parts[0], payload: parts[1] });
    return this.countReceivers({ kind, channel });
  }

  /**
   * Keeps a write from overtaking messages whose publisher did not wait, such as a script's. Returns undefined if those
   * messages already have their place in the message order. Otherwise, such as on a new leader whose stream is not open
   * yet, returns a promise to await before the write. The promise never rejects.
   */
  confirm(): Promise<unknown> | undefined {
    const { relay, stream } = this.#context;
    if (!stream?.isUsed) return relay.confirm?.();
    return stream.isOpen ? undefined : this.publish([]).catch(() => {});
  }

  /** Publishes a message from a script or transaction, without making its client wait. */
  publishAsEffect(message: Message): void {
    if (!this.usesStream) this.publishDirectly(message);
    else if (this.#committedMessages) this.#committedMessages.push(message);
    // Copy the message by encoding and decoding it, because the caller may reuse its buffers.
    else this.publish(decodeBatch(encodeBatch([message]))).catch(this.#context.onGap);
  }

  /**
   * Runs the deferred effects of a committed log entry, and passes the messages that they publish directly to the
   * stream. The entry must include `RespStream.receipt`.
   */
  commit(runEffects: () => void): void {
    const messages: Message[] = [];
    this.#committedMessages = messages;
    runEffects();
    this.#committedMessages = undefined;
    this.#context.stream!.sendCommitted(encodeBatches(messages));
  }

  /** Delivers a message to local subscribers once the publisher's earlier writes have been applied. */
  deliver({ kind, revision, channel, payload }: Message): void {
    const { order } = this.#context;
    if (order.isDue(revision)) this.#deliverNow(kind, channel, payload);
    else order.add(revision, channel.length + payload.length, () => this.#deliverNow(kind, channel, payload));
  }

  /**
   * Delivers a message and returns the number of receivers. Pending invalidations are sent first, because a client that
   * reacts to the message would otherwise read a stale cached value.
   */
  #deliverNow(kind: Message['kind'], channel: Uint8Array, payload: Uint8Array): number {
    const { subscriptions, tracking } = this.#context;
    tracking.sendBatches();
    return subscriptions.deliver(kind, channel, payload);
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#inFlight.length > 0 || this.#queue.length === 0) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.#flush());
  }

  /** Sends the queued publications that no hold delays, up to the size of one batch. */
  #flush(): void {
    this.#isFlushScheduled = false;
    if (this.#batchDelay.tryDefer(this.#queue.length)) return this.#scheduleFlush();
    const messages: Message[] = [];
    const [firstHold = Number.POSITIVE_INFINITY] = this.#holds;
    const batch: Publication[] = [];
    let bytes = 0;
    const remaining: Publication[] = [];
    for (const publication of this.#queue) {
      if (bytes >= maxBatchBytes || publication.lastHold >= firstHold) {
        remaining.push(publication);
        continue;
      }
      bytes += publication.bytes;
      for (const message of publication.messages) messages.push(message);
      batch.push(publication);
    }
    this.#queue = remaining;
    if (batch.length === 0) return;
    this.#inFlight = batch;
    this.#queuedBytes -= bytes;
    if (this.usesStream) this.#context.stream!.send(encodeBatch(messages));
    else this.#resolveInFlight((message) => this.publishDirectly(message));
  }

  /** Encodes the receiver count of each message in a batch. Consecutive messages to one channel reuse the count. */
  #encodeReceiverCounts(body: Uint8Array): Uint8Array {
    const counts = new ByteWriter(64);
    let previous: Message | undefined;
    let count = 0;
    for (const message of decodeBatch(body)) {
      if (previous?.kind !== message.kind || !equalBytes(previous.channel, message.channel))
        count = this.countReceivers(message);
      previous = message;
      counts.varint(count);
    }
    return counts.finish();
  }

  /** Delivers a batch from the stream. `ownCounts` has its receiver counts if it is this node's in-flight request. */
  #onBatch(body: Uint8Array, ownCounts: Uint8Array | undefined): void {
    for (const message of decodeBatch(body)) this.deliver(message);
    if (!ownCounts) return;
    const counts = new ByteReader(ownCounts);
    // A leader that serves no Redis clients sends no counts.
    this.#resolveInFlight((message) => (counts.remaining > 0 ? counts.varint() : this.countReceivers(message)));
  }

  #resolveInFlight(countOf: (message: Message) => number): void {
    for (const { messages, resolve } of this.#inFlight) resolve(messages.map(countOf));
    this.#inFlight = [];
    this.#scheduleFlush();
  }

  /** Requeues the in-flight publications that are safe to resend, and rejects the others. */
  #failInFlight(failure: StreamFailure): void {
    const error =
      failure === 'unknown'
        ? new DcacheError(
            'unknown-outcome',
            'the leader has not confirmed the message; subscribers may have received it',
          )
        : new DcacheError('no-leader', 'no leader accepted the message in time; nothing was done');
    const retries: Publication[] = [];
    for (const publication of this.#inFlight) {
      // A barrier has no messages, so repeating it cannot cause duplicates.
      const isBarrier = publication.bytes === 0;
      if (failure === 'retry' || (failure === 'unknown' && isBarrier)) retries.push(publication);
      else publication.reject(error);
    }
    for (const { bytes } of retries) this.#queuedBytes += bytes;
    this.#queue = [...retries, ...this.#queue];
    this.#inFlight = [];
    this.#scheduleFlush();
  }
}
