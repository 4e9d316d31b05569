// Collects the updates of one turn of the event loop. For example, if a request handler sets 50 keys, each peer
// receives one message with 50 updates instead of 50 messages.

import { ByteWriter } from '#base';
import type { Change } from '../record/change.ts';
import { type Run, writeChange } from '../record/change-codec.ts';
import type { Batch } from './log.ts';
import { encodeBatch } from './message.ts';

const flushThresholdBytes = 64 * 1024;

export class Outbox {
  readonly #writer = new ByteWriter(flushThresholdBytes);
  /** The previous update's dot (issue time) and namespace, against which the next update is encoded. */
  #run: Run = { dot: 0, space: undefined };
  #count = 0;

  /** Number of updates. */
  get count(): number {
    return this.#count;
  }

  /** Whether the message is large enough to be sent before the turn ends. */
  get isFull(): boolean {
    return this.#writer.length >= flushThresholdBytes;
  }

  add(change: Change): void {
    writeChange(this.#writer, this.#run, change);
    this.#count++;
  }

  /** Returns all updates as one batch from `origin`. `last` is the last update's sequence number. There must be one. */
  peek(origin: string, last: number): Batch {
    return encodeBatch(origin, last - this.#count + 1, this.#count, this.#writer.finish());
  }

  /** Like `peek`, but removes the updates. */
  take(origin: string, last: number): Batch {
    const batch = this.peek(origin, last);
    this.#writer.reset();
    this.#run = { dot: 0, space: undefined };
    this.#count = 0;
    return batch;
  }
}
