import { realTimers } from '#base';
import { maxBatchCalls } from '#protocol';
import type { CallLimit } from '../connection/call-limit.ts';
import { WaitingCalls } from '../connection/waiting-calls.ts';
import { Batch } from './batch.ts';
import type { BatchSender } from './batch-sender.ts';
import type { Call, QueuedCall } from './call.ts';
import { KeyOrder, type Position } from './key-order.ts';
import type { Writer } from './writer.ts';

/** An upper bound on the encoding overhead per key or header. */
const framingBytes = 48;

/**
 * Keeps a client's calls in order. For each key, either any number of reads or one write request can be in flight.
 * Calls made in the meantime are queued and sent as one batch, so each waits about one round trip at any call rate. A
 * `Position` is a call's place in the queues of all its keys.
 */
export class Scheduler {
  readonly #order = new KeyOrder((position) => this.#markReady(position));
  readonly #sender: BatchSender;
  readonly #writer: Writer;
  readonly #waitingCalls: WaitingCalls;
  readonly #queue = new Map<Position, QueuedCall>();
  /** Queued calls that are no longer blocked. */
  readonly #readyPositions: Position[] = [];
  /** Completed batched calls. They keep their keys blocked until the next flush, so that follow-up calls batch too. */
  readonly #finishedPositions: Position[] = [];
  #scheduledFlush: NodeJS.Immediate | undefined;

  constructor(sender: BatchSender, writer: Writer, closing: AbortSignal) {
    this.#writer = writer;
    this.#sender = sender;
    this.#waitingCalls = new WaitingCalls(
      closing,
      "this client's earlier calls on the same key did not complete in time; nothing was written. Check the cluster, or raise timeoutMs",
    );
  }

  /**
   * Runs a call after the earlier calls on its keys. Set `isFollowed` if another call is about to follow. The call is
   * then queued even if its keys are idle, so that the two can share a request.
   */
  run<Result>(call: Call<Result>, isFollowed = false): Promise<Result> {
    const position = this.#order.enter(call.names, call.isWrite);
    if (position.blockedCount === 0 && !isFollowed) return this.#sendAlone(position, call);
    const keysAndHeaders = call.names.concat(call.limit.span?.metadata ?? []);
    const bytes = keysAndHeaders.reduce((sum, text) => sum + text.length + framingBytes, call.valueBytes);
    // The protocol does not allow `deleteMany` in a batch.
    const maxCalls = call.method === 'deleteMany' ? 1 : maxBatchCalls;
    return new Promise((resolve, reject) => this.#enqueue(position, { call, bytes, maxCalls, resolve, reject }));
  }

  /** Waits for the unfinished writes of keys with this prefix, without delaying later calls. */
  async afterWrites(prefix: string, limit: CallLimit): Promise<void> {
    const writes = this.#order.writesWith(prefix);
    for (const position of writes) {
      position.onLeave ??= [];
      position.onLeave.push(() => {
        writes.delete(position);
        if (writes.size === 0) this.#waitingCalls.wake(writes);
      });
    }
    if (writes.size > 0) await this.#waitingCalls.wait(writes, limit);
  }

  #enqueue(position: Position, queued: QueuedCall): void {
    this.#queue.set(position, queued);
    // The wait only enforces the call's limits while it is queued. `#send` ends it.
    this.#waitingCalls.wait(position, queued.call.limit, queued.bytes).catch((error) => {
      this.#queue.delete(position);
      this.#order.leave(position);
      queued.reject(error);
    });
    if (position.blockedCount === 0) this.#markReady(position);
  }

  #markReady(position: Position): void {
    this.#readyPositions.push(position);
    this.#scheduledFlush ??= realTimers.setImmediate(this.#flush);
  }

  /** Groups the ready calls into batches, and sends them. */
  readonly #flush = (): void => {
    for (const position of this.#finishedPositions.splice(0)) this.#order.leave(position);
    this.#scheduledFlush = undefined;
    let batch = new Batch(this.#sender.maxBytes);
    for (const position of this.#readyPositions.splice(0)) {
      const queued = this.#queue.get(position);
      if (!queued || this.#deferUntilFenced(position, queued)) continue;
      if (!this.#sender.isSupported) queued.maxCalls = 1;
      if (!batch.mayShareWith(queued)) {
        void this.#send(batch);
        batch = new Batch(this.#sender.maxBytes);
      }
      batch.take(position, this.#queue);
    }
    void this.#send(batch);
  };

  /**
   * Starts any fences that a call needs, and returns whether it must wait for them. A fence is a no-op write that keeps
   * an earlier write with an unknown outcome from being applied late. The cluster may still be serving only reads, so a
   * write stays queued until its fences finish. If it times out in the queue, nothing was written, and the reads behind
   * it are sent on their own.
   */
  #deferUntilFenced(position: Position, queued: QueuedCall): boolean {
    if (queued.hasAwaitedFences) return false;
    const fences = this.#writer.startFences(queued.call.names);
    if (!fences) return false;
    if (!queued.call.isWrite) {
      // A read needs no fence. Send it alone, so that it does not share a batch with a write that does.
      queued.maxCalls = 1;
      return false;
    }
    queued.hasAwaitedFences = true;
    void fences.then(() => this.#markReady(position));
    return true;
  }

  /** Sends a batch, which may be empty. A single call, or a batch of only reads, is sent as ordinary requests. */
  async #send({ calls }: Batch): Promise<void> {
    for (const position of calls.keys()) this.#waitingCalls.wake(position);
    const members = [...calls.values()];
    if (members.length === 1 || !members.some(({ call }) => call.isWrite)) {
      for (const [position, { call, resolve, reject }] of calls) this.#sendAlone(position, call).then(resolve, reject);
      return;
    }
    const unsettled = await this.#sender.send(members);
    for (const [position, queued] of calls)
      if (unsettled.has(queued)) this.#enqueue(position, queued);
      else this.#finishedPositions.push(position);
    this.#scheduledFlush ??= realTimers.setImmediate(this.#flush);
  }

  #sendAlone<Result>(position: Position, call: Call<Result>): Promise<Result> {
    const result = call.send();
    const leave = (): void => this.#order.leave(position);
    result.then(leave, leave);
    return result;
  }
}
