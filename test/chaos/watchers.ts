import { type Change, Client } from '#client';
import { eventually } from '#testing';
import type { Machine } from './machine.ts';

/** A change with its position in the log. */
interface Told {
  readonly index: number;
  readonly place: number;
  readonly what: string;
}

interface Watcher {
  readonly name: string;
  /** The received changes. If a watch reports that changes are missing, a new list begins. */
  readonly runs: Told[][];
  readonly client: Client;
  readonly work: Promise<void>;
}

const prefix = 'key';
const lastKey = `${prefix}-last`;

/** Watches all registers at each node. Each watch continues from its last position after a fault. */
export class Watchers {
  readonly #all: Watcher[] = [];
  readonly #machines: readonly Machine[];
  readonly #ending = new AbortController();
  readonly #failures: string[] = [];

  constructor(machines: readonly Machine[]) {
    this.#machines = machines;
  }

  start(): void {
    for (const { name, rpcAddress } of this.#machines) {
      const client = new Client({ address: rpcAddress, discover: false });
      const runs: Told[][] = [[]];
      const work = this.#watch(client, runs).catch((error: Error) => {
        if (!this.#ending.signal.aborted) this.#failures.push(`the watch at ${name} has ended: ${error.message}`);
      });
      this.#all.push({ name, runs, client, work });
    }
  }

  get changes(): number {
    return this.#all.reduce((sum, { runs }) => sum + runs.flat().length, 0);
  }

  /** How often the watches reported missing changes. */
  get gaps(): number {
    return this.#all.reduce((sum, { runs }) => sum + runs.length - 1, 0);
  }

  /**
   * Ends when all watches have received a write that was made after the faults. A watch whose node was still starting
   * may only report that changes are missing, so the key is written again until all watches have received it.
   */
  async stop(): Promise<void> {
    await using writer = new Client({ address: this.#machines.map(({ rpcAddress }) => rpcAddress), timeoutMs: 30_000 });
    const isOver = (): boolean => this.#failures.length > 0 || this.#all.every(hasLastKey);
    await eventually(
      'the last write at every watch',
      async () => {
        if (!isOver()) await writer.set(lastKey, 'x');
        return isOver();
      },
      90_000,
    );
    this.#ending.abort();
    await Promise.all(this.#all.map(({ work }) => work));
    await Promise.all(this.#all.map(({ client }) => client.close()));
  }

  /**
   * Returns a description of the first fault, if any. All watches must have received the same changes, in the order of
   * the log, each of them once.
   */
  judge(): string | undefined {
    const known = new Map<string, Told>();
    for (const { name, runs } of this.#all) {
      for (const told of runs.flat()) {
        const at = `${told.index}-${told.place}`;
        const before = known.get(at) ?? told;
        if (before.what !== told.what) return `at ${at} ${name} tells "${told.what}", another "${before.what}"`;
        known.set(at, told);
      }
    }
    const all = [...known.values()].sort((a, b) => a.index - b.index || a.place - b.place);
    const places = new Map(all.map((told, at) => [told, at]));
    for (const { name, runs } of this.#all) {
      let last = -1;
      for (const run of runs) {
        for (const [number, { index, place }] of run.entries()) {
          const at = places.get(known.get(`${index}-${place}`)!)!;
          const next = all[last + 1];
          if (at <= last) return `the watch at ${name} is told ${all[at]!.what} again at ${index}-${place}`;
          if (number > 0 && at > last + 1)
            return `the watch at ${name} is not told "${next!.what}" at ${next!.index}-${next!.place}`;
          last = at;
        }
      }
    }
    return this.#failures[0];
  }

  /**
   * Before a watch has started, it ends if no server responds, so it must be repeated. After that, the client
   * reconnects by itself.
   */
  async #watch(client: Client, runs: Told[][]): Promise<void> {
    const { signal } = this.#ending;
    for (let hasBegun = false; ;) {
      const onStart = (): void => {
        hasBegun = true;
      };
      try {
        for await (const change of client.watch({ prefix, signal, onStart })) {
          if (change.kind === 'compacted') runs.push([]);
          else runs.at(-1)!.push(toldOf(change));
        }
      } catch (error) {
        if (hasBegun || signal.aborted) throw error;
      }
    }
  }
}

function hasLastKey({ runs }: Watcher): boolean {
  return runs.at(-1)!.some(({ what }) => what.startsWith(`set ${lastKey} `));
}

function toldOf({ kind, key, revision, position }: Change): Told {
  const [, index, place] = position.split('-').map(Number);
  return { index: index!, place: place!, what: `${kind} ${Buffer.from(key).toString()} ${revision}` };
}
