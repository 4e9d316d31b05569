import type { CacheAction, HistoryRecorder } from '#sim';
import type { Machine } from './machine.ts';

/** Lets the applications of `application.ts` read. The history contains all their reads. */
export class AcceleratedReader {
  /** The reads that an application has answered in its own thread. */
  local = 0;
  reads = 0;
  readonly #history: HistoryRecorder<CacheAction>;

  constructor(history: HistoryRecorder<CacheAction>) {
    this.#history = history;
  }

  /** Resolves with whether the read was answered. */
  async read({ name, applicationAddress }: Machine, key: string): Promise<boolean> {
    this.reads++;
    const operation = this.#history.invoke(`accelerated client at ${name}`, key, [{ f: 'get', key }]);
    try {
      const response = await fetch(`http://${applicationAddress}/${key}`, { signal: AbortSignal.timeout(6_000) });
      const { value, isLocal } = (await response.json()) as { value: string | null; isLocal: boolean };
      this.#history.ok(operation, [{ f: 'get', key, value: value ?? 'nil' }]);
      this.local += Number(isLocal);
      return true;
    } catch {
      this.#history.fail(operation);
      return false;
    }
  }
}
