import type { KeyvStore } from '../tier/store.ts';
import { inNextTurn } from '../time/turn.ts';

/** A store in memory. Reads and writes take a turn of the event loop. */
export class MapStore implements KeyvStore {
  readonly data: Map<string, string> = new Map();
  reads = 0;

  async get(key: string): Promise<string | undefined> {
    this.reads++;
    await new Promise<void>(inNextTurn);
    return this.data.get(key);
  }

  async set(key: string, value: string): Promise<void> {
    await new Promise<void>(inNextTurn);
    this.data.set(key, value);
  }

  async delete(key: string): Promise<boolean> {
    return this.data.delete(key);
  }
}
