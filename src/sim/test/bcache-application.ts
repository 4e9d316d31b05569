import type { Random } from '#base';
import type { Namespace } from '#bcache';

export type Value = string | number;

const groups = 50;
const ttl = '1h';

/** Calls the methods of one namespace, and knows what each key must hold. Calls do not overlap, so the last write wins. */
export class Application {
  readonly keys: readonly string[];
  readonly expected: Map<string, Value> = new Map();
  readonly #random: Random;
  #values = 0;

  constructor(random: Random, keys: number) {
    this.#random = random;
    this.keys = Array.from({ length: keys }, (_, i) => `${i % groups}:${i}`);
  }

  pick(count: number): string[] {
    return [...new Set(Array.from({ length: count }, () => this.keys[this.#random.below(this.keys.length)]!))];
  }

  set(cache: Namespace<Value>, keys: readonly string[]): void {
    for (const key of keys) cache.set(key, this.#next(key), optionsOf(key));
  }

  clear(cache: Namespace<Value>): void {
    cache.clear();
    this.expected.clear();
  }

  /** Calls that need no reply of another node. */
  localCalls(): ((cache: Namespace<Value>) => unknown)[] {
    const [key] = this.pick(1) as [string];
    const some = (): string[] => this.pick(this.keys.length / 20);
    const forget = (keys: readonly string[]): readonly string[] => {
      for (const gone of keys) this.expected.delete(gone);
      return keys;
    };
    const forgetGroup = (): string => {
      const group = groupOf(this.pick(1)[0]!);
      forget(this.keys.filter((other) => groupOf(other) === group));
      return group;
    };
    return [
      (cache) => this.set(cache, [...some(), ...some()]),
      (cache) => cache.setMany([[key, this.#next(key)]], optionsOf(key)),
      (cache) => some().map((other) => cache.touch(other, ttl)),
      (cache) => Promise.all(some().map((other) => cache.async.touch(other, ttl))),
      (cache) => cache.delete(forget(this.pick(1))[0]!),
      (cache) => cache.deleteMany(forget(some())),
      (cache) => cache.deletePrefix(forgetGroup()),
      (cache) => cache.invalidateTags(forgetGroup()),
      (cache) => [cache.get(key), cache.has(key), cache.ttl(key), cache.getMany(some()), [...cache.keys()]],
      ({ async }) => Promise.all([async.get(key), async.has(key), async.ttl(key), async.getMany(some())]),
    ];
  }

  /** Calls that wait for the coordinator of their key, or that depend on the earlier writes of all nodes. */
  coordinatedCalls(): ((cache: Namespace<Value>) => unknown)[] {
    const fill = (key: string): string => this.#next(key);
    const missing = (): string => this.keys.find((key) => !this.expected.has(key)) ?? this.keys[0]!;
    const count = (): string => {
      this.expected.set('count', Number(this.expected.get('count') ?? 0) + 1);
      return 'count';
    };
    const [updated] = this.pick(1) as [string];
    return [
      (cache) => cache.getOrSet(missing(), fill, optionsOf(missing())),
      (cache) => cache.getOrSetMany([missing()], (keys) => keys.map((key) => [key, fill(key)]), optionsOf(missing())),
      (cache) => cache.wrap(fill, { name: '', key: (key) => key, ...optionsOf(missing()) })(missing()),
      (cache) => cache.getWithFiller('untagged', fill, ttl),
      (cache) => cache.set(updated, fill(updated), { ...optionsOf(updated), since: cache.mark() }),
      (cache) => cache.update(updated, () => fill(updated), optionsOf(updated)),
      (cache) => {
        if (this.#random.below(2) === 0 && this.expected.delete('count')) cache.delete('count');
      },
      (cache) => cache.increment(count()),
      (cache) => cache.async.increment(count()),
    ];
  }

  #next(key: string): string {
    const value = `v${this.#values++}`;
    this.expected.set(key, value);
    return value;
  }
}

/** The prefix of a key, which is also its tag. */
function groupOf(key: string): string {
  return key.slice(0, key.indexOf(':') + 1);
}

function optionsOf(key: string): { readonly ttl: typeof ttl; readonly tags: string[] } {
  return { ttl, tags: [groupOf(key)] };
}
