import { Client, ClientError } from '#client';
import type { CacheAction, HistoryRecorder } from '#sim';
import type { Machine } from './machine.ts';

/** An application with a near cache at the level `lease`. The history contains all its reads. */
export class NearReader {
  hits = 0;
  readonly #client: Client;
  readonly #history: HistoryRecorder<CacheAction>;

  constructor(machines: readonly Machine[], history: HistoryRecorder<CacheAction>) {
    const address = machines.map(({ rpcAddress }) => rpcAddress);
    this.#client = new Client({ address, timeoutMs: 6_000, near: { maxBytes: 10_000_000, level: 'lease' } });
    this.#history = history;
  }

  async read(key: string): Promise<void> {
    const operation = this.#history.invoke('near cache', key, [{ f: 'get', key }]);
    try {
      let isHit = true;
      const answer = this.#client.get(key).finally(() => {
        this.hits += isHit ? 1 : 0;
      });
      // A response from a server takes at least one turn of the event loop.
      setImmediate(() => {
        isHit = false;
      });
      const value = await answer;
      this.#history.ok(operation, [{ f: 'get', key, value: value ? Buffer.from(value).toString() : 'nil' }]);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.#history.fail(operation);
    }
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}
