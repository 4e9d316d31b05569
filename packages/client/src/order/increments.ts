import { cacheServiceV1, type SessionStamp, v1IncrementRequest } from '@dcache/protocol';
import type { CallLimit } from '../connection/call-limit.js';
import type { Place } from './key-order.js';
import type { Turns } from './turns.js';
import type { Writer } from './writer.js';

/** An unsent increment to which later ones are added. */
interface Batch {
  readonly place: Place;
  readonly ttlMs: number;
  readonly limit: CallLimit;
  amount: bigint;
  /** The value before the batch. */
  before?: Promise<bigint>;
}

/** Larger sums are sent separately, because an overflow would fail the whole batch. */
const maxAmount = 2n ** 32n;
/** An increment fails at most this long before its own deadline because it has joined a batch, in milliseconds. */
const maxEarlyMs = 100;

/**
 * Sends increments. While writes cannot overlap, a key gets one write per round trip, which is too slow for a busy counter.
 * Consecutive waiting increments are then sent as their sum, and each returns its own intermediate value.
 */
export class Increments {
  readonly #writer: Writer;
  readonly #turns: Turns;
  readonly #unsent = new Map<string, Batch>();

  constructor(writer: Writer, turns: Turns) {
    this.#writer = writer;
    this.#turns = turns;
  }

  /** Returns the new value. */
  async add(key: Uint8Array, name: string, amount: bigint, ttlMs: number, limit: CallLimit): Promise<bigint> {
    let batch = this.#unsent.get(name);
    if (batch && canJoin(batch, amount, ttlMs, limit)) batch.amount += amount;
    else {
      const isShared = !limit.signal && !this.#writer.overlaps;
      batch = { place: this.#turns.enter([name], isShared ? 'write' : 'small-write'), ttlMs, limit, amount };
      if (isShared) this.#unsent.set(name, batch);
      batch.before = this.#send(key, name, batch);
    }
    const offset = batch.amount;
    return (await batch.before!) + offset;
  }

  async #send(key: Uint8Array, name: string, batch: Batch): Promise<bigint> {
    const { place, ttlMs, limit } = batch;
    const seal = (): void => {
      if (this.#unsent.get(name) === batch) this.#unsent.delete(name);
    };
    const toRequest = (stamp: SessionStamp) => {
      seal();
      return v1IncrementRequest(key, batch.amount, ttlMs, stamp);
    };
    try {
      const write = { method: cacheServiceV1.increment, toRequest, keys: [key], names: [name], place, limit };
      return (await this.#writer.write(write)).value - batch.amount;
    } finally {
      seal();
    }
  }
}

function canJoin(batch: Batch, amount: bigint, ttlMs: number, { signal, outage, deadlineMs }: CallLimit): boolean {
  const sum = batch.amount + amount;
  const earlyMs = deadlineMs - batch.limit.deadlineMs;
  const hasSameLimits = !signal && outage === batch.limit.outage && earlyMs >= 0 && earlyMs <= maxEarlyMs;
  // With equal signs, no intermediate value overflows unless the last one does.
  const isSmall = amount < 0n === batch.amount < 0n && sum < maxAmount && sum > -maxAmount;
  return batch.place.isLast && ttlMs === batch.ttlMs && hasSameLimits && isSmall;
}
