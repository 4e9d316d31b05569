import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { SeededRandom } from '#base';
import type { CallOptions, Client } from '#client';

type Values = Record<string, number>;

/** A generated call, and its meaning in a cache that runs one call at a time. */
export interface Operation {
  readonly name: string;
  readonly writes: readonly string[];
  run(client: Client, options: CallOptions): Promise<unknown>;
  apply(values: Values): unknown;
}

export interface Outcome {
  readonly result?: unknown;
  readonly code?: string;
}

/** Returns a random call on four keys with this prefix. `value` must be different for each call. */
export function generate(random: SeededRandom, prefix: string, value: number): Operation {
  const all = ['a0', 'a1', 'b0', 'b1'].map((name) => prefix + name);
  const at = random.below(4);
  const key = all[at]!;
  const other = all[(at + 1 + random.below(3)) % 4]!;
  const range = key.slice(0, -1 - random.below(2));
  const inRange = all.filter((name) => name.startsWith(range));
  const ifAbsent = random.below(3) === 0;
  const entries = [
    { key: other, value: `${value}` },
    { key, value: `${value}`, ifAbsent },
  ];
  const set = (values: Values, keys: string[]): boolean => {
    if (ifAbsent && key in values) return false;
    for (const name of keys) values[name] = value;
    return true;
  };
  const remove = (values: Values, name: string): boolean => name in values && delete values[name];
  const frequent: Operation[] = [
    { name: 'get', writes: [], run: (client, options) => client.getJson(key, options), apply: (values) => values[key] },
    {
      name: 'getMany',
      writes: [],
      run: async (client, options) =>
        (await client.getMany([key, other], options)).map((one) => one && Number(one.value)),
      apply: (values) => [values[key], values[other]],
    },
    {
      name: 'set',
      writes: [key],
      run: (client, options) => client.setJson(key, value, { ...options, ifAbsent }).then(Boolean),
      apply: (values) => set(values, [key]),
    },
    {
      name: 'setMany',
      writes: [key, other],
      run: (client, options) => client.setMany(entries, options).then(Boolean),
      apply: (values) => set(values, [key, other]),
    },
    {
      name: 'increment',
      writes: [key],
      run: (client, options) => client.increment(key, 1, options),
      apply: (values) => (values[key] = (values[key] ?? 0) + 1),
    },
    {
      name: 'touch',
      writes: [key],
      run: (client, options) => client.touch(key, '1h', options),
      apply: (values) => key in values,
    },
    {
      name: 'delete',
      writes: [key],
      run: (client, options) => client.delete(key, options),
      apply: (values) => remove(values, key),
    },
  ];
  if (random.below(25) > 0) return frequent[random.below(frequent.length)]!;
  return {
    name: 'deletePrefix',
    writes: inRange,
    run: (client) => client.deletePrefix(range),
    apply: (values) => inRange.filter((name) => remove(values, name)).length,
  };
}

/** Tracks every state that can explain the outcomes so far. */
export class SequentialModel {
  /** `doubtful` has the writes with an unknown outcome that may still be applied, as indexes into `#operations`. */
  #states: { readonly values: Values; readonly doubtful: readonly number[] }[] = [{ values: {}, doubtful: [] }];
  readonly #operations: Operation[] = [];

  /** Call it in the order in which the calls were made. Throws if no state explains the outcome. */
  check(operation: Operation, { result, code }: Outcome): void {
    const at = this.#operations.push(operation) - 1;
    if (code === 'unknown-outcome') {
      this.#states = this.#states.map(({ values, doubtful }) => ({ values, doubtful: [...doubtful, at] }));
      return;
    }
    if (code && code !== 'precondition-failed') return;
    const possible = new Map(this.#states.map((state) => [JSON.stringify(state), state]));
    for (const { values, doubtful } of possible.values())
      for (const late of doubtful) {
        const { state } = this.#apply(late, values, doubtful);
        possible.set(JSON.stringify(state), state);
      }
    const next = [...possible.values()].map(({ values, doubtful }) => this.#apply(at, values, doubtful));
    this.#states = next.filter((one) => isDeepStrictEqual(one.result, code ? false : result)).map(({ state }) => state);
    assert.ok(
      this.#states.length > 0,
      `call ${at} (${operation.name}) returned ${code ?? result}, not ${next[0]!.result}`,
    );
  }

  /** A write rules out the earlier doubtful writes of its keys. */
  #apply(at: number, before: Values, doubtful: readonly number[]) {
    const { apply, writes } = this.#operations[at]!;
    const values = { ...before };
    const result = apply(values);
    const left = doubtful.filter(
      (one) => one > at || !this.#operations[one]!.writes.some((key) => writes.includes(key)),
    );
    return { result, state: { values, doubtful: left } };
  }
}
