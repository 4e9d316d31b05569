import type { KeyvStore } from '../tier/store.ts';
import { inNextTurn } from '../time/turn.ts';

/** A store in memory. Reads and writes take a turn of the event loop. */
export class MapStore implements KeyvStore {
  readonly data: Map<string, string> = new Map();
  reads = 0;
  /** All calls for this key fail, as if its shard were down. */
  failingKey: string | undefined;

  async get(key: string): Promise<string | undefined> {
    this.reads++;
    await new Promise<void>(inNextTurn);
    this.check(key);
    return this.data.get(key);
  }

  async set(key: string, value: string): Promise<void> {
    await new Promise<void>(inNextTurn);
    this.check(key);
    this.data.set(key, value);
  }

  async delete(key: string): Promise<boolean> {
    this.check(key);
    return this.data.delete(key);
  }

  check(key: string): void {
    if (key === this.failingKey) throw new Error('the shard is down');
  }
}

/** The same with a conditional write. */
export class SwapStore extends MapStore {
  async swap(
    key: string,
    expected: string | undefined,
    value: string,
    _ttl?: number,
  ): Promise<true | string | undefined> {
    await new Promise<void>(inNextTurn);
    this.check(key);
    if (this.data.get(key) !== expected) return this.data.get(key);
    this.data.set(key, value);
    return true;
  }
}
