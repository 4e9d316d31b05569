import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Clock, SeededRandom } from '#base';
import type { Cache, Namespace } from '#bcache';
import { DiscoveryHub } from '../bcache/discovery-hub.ts';
import { Application, type Value } from './bcache-application.ts';
import type { Open } from './bcache-open.ts';
import { VirtualTime } from './virtual-time.ts';

const addresses = [0, 1, 2, 3];
const deletionDelay = 4_000;

export type Incident = 'restart' | 'kill' | 'pause' | 'long pause';

/** Each number counts pairs of a node and a value. The design page of bcache explains the exceptions. */
export interface Outcome {
  /** Values that a node must hold, summed over all checks. */
  checked: number;
  /** Fault: a deleted or overwritten value is there. */
  returned: number;
  /** Fault: a current value is missing, and no exception applies. */
  lost: number;
  /** Exception: a node that had missed a deletion renewed the value before it caught up. */
  renewedWhileBehind: number;
  /** Exception: the node never had the value, and has counted it as `uncertain`. */
  uncertain: number;
  /** Exception: the node took the state of a peer that did not have the value. */
  missingAtDonor: number;
}

interface Node {
  readonly cache: Cache<Value>;
  readonly spaces: readonly Namespace<Value>[];
  /** The ids of all values that it has held. */
  readonly had: Set<string>;
  readonly missingAtDonor: Set<string>;
  readonly counted: Set<string>;
  uncertain: number;
}

/** An aged pool serves every method of the cache, while its nodes pause, crash, restart and load their saved files. */
export class Lifetime {
  /** The methods that were called, such as `touch` and `async.touch`. */
  readonly called: Set<string> = new Set();
  readonly #outcome: Outcome = {
    checked: 0,
    returned: 0,
    lost: 0,
    renewedWhileBehind: 0,
    uncertain: 0,
    missingAtDonor: 0,
  };
  readonly #random: SeededRandom;
  readonly #time = new VirtualTime();
  readonly #hub: DiscoveryHub;
  readonly #create: Open;
  readonly #applications: readonly Application[];
  readonly #nodes = new Map<number, Node>();
  readonly #renewedWhileBehind = new Set<string>();
  #paused: number | undefined;
  #directory = '';
  #shortLived = 0;

  constructor(seed: number, create: Open, keys = 400) {
    this.#random = new SeededRandom(seed);
    this.#hub = new DiscoveryHub(this.#time.clock, this.#random);
    this.#create = create;
    this.#applications = [keys * 0.9, keys * 0.1].map((count) => new Application(this.#random, count));
  }

  async run(incidents: readonly Incident[]): Promise<Outcome> {
    this.#directory = await mkdtemp(join(tmpdir(), 'bcache-lifetime-'));
    try {
      await this.#age();
      for (const incident of incidents) {
        await this.#serve();
        await this.#time.pass(deletionDelay + 1_500);
        this.#check();
        const address = this.#random.below(addresses.length);
        if (incident === 'restart' || incident === 'kill') await this.#replace(address, incident === 'kill');
        else await this.#pause(address, incident === 'pause' ? 500 + this.#random.below(2_000) : 2 * deletionDelay);
        await this.#time.pass(deletionDelay + 3_000);
        this.#check();
      }
      return this.#outcome;
    } finally {
      await rm(this.#directory, { recursive: true });
    }
  }

  async #age(): Promise<void> {
    for (const address of addresses) await this.#start(address);
    for (const [space, application] of this.#applications.entries())
      application.set(this.#anyNode().spaces[space]!, application.keys);
    this.#time.clock.every(50, () => {
      for (let i = 0; i < 15; i++) this.#anyNode().cache.set(`seen:${this.#shortLived++}`, '', '20ms');
    });
    await this.#time.pass(deletionDelay + 1_500);
    await this.#serve();
    for (const [address, { cache }] of this.#nodes) await cache.save(this.#fileOf(address));
    this.#applications[1]!.clear(this.#anyNode().spaces[1]!);
    await this.#time.pass(40);
  }

  async #serve(): Promise<void> {
    for (const [space, application] of this.#applications.entries()) {
      const calls = [
        ...application.localCalls(),
        ...(this.#paused === undefined ? application.coordinatedCalls() : []),
      ];
      while (calls.length > 0) {
        const [call] = calls.splice(this.#random.below(calls.length), 1);
        await this.#time.finish(Promise.resolve(call!(this.#anyNode().spaces[space]!)));
        await this.#time.pass(20);
      }
    }
  }

  /** After a kill, the new process loads an outdated file. */
  async #replace(address: number, isKilled: boolean): Promise<void> {
    const { cache } = this.#nodes.get(address)!;
    this.#nodes.delete(address);
    if (!isKilled) await cache.flush().then(() => cache.save(this.#fileOf(address)));
    await this.#time.finish(cache.close(isKilled ? { timeout: 0 } : {}));
    await this.#start(address);
  }

  /** The node misses all messages. It serves requests as soon as it resumes. */
  async #pause(address: number, forMs: number): Promise<void> {
    this.#paused = address;
    const heal = this.#hub.deafen(address);
    await this.#serve();
    await this.#time.pass(forMs);
    heal();
    this.#paused = undefined;
    const { cache } = this.#nodes.get(address)!;
    const application = this.#applications[0]!;
    for (const key of application.pick(application.keys.length / 20))
      if (cache.touch(key, '1h') && cache.peek(key) !== application.expected.get(key))
        this.#renewedWhileBehind.add(idOf(0, key, cache.peek(key)));
  }

  async #start(address: number): Promise<void> {
    let node!: Node;
    const created = this.#create<Value>(
      {
        bus: this.#hub.bus(
          address,
          addresses.filter((other) => other !== address),
        ),
        clock: this.#clockOf(address),
        random: new SeededRandom(this.#random.below(2 ** 31)),
        historyBytes: '64kb',
        deletionDelay,
      },
      (cache) => {
        node = this.#watch(this.#recorded(cache, ''));
      },
    );
    await this.#time.finish(created);
    await this.#time.finish(node.cache.ready());
    // The clock stands still meanwhile, so the speed of the disk has no effect.
    await node.cache.load(this.#fileOf(address));
    this.#nodes.set(address, node);
  }

  #watch(cache: Cache<Value>): Node {
    const spaces = [cache, this.#recorded(cache.namespace('tenant'), '')];
    const node: Node = { cache, spaces, had: new Set(), missingAtDonor: new Set(), counted: new Set(), uncertain: 0 };
    cache.on('set', ({ namespace, key }) => {
      const space = namespace === '' ? 0 : 1;
      if (!key.startsWith('seen:')) node.had.add(idOf(space, key, spaces[space]!.peek(key)));
    });
    cache.on('sync-end', ({ peer }) => {
      const donor = [...this.#nodes.values()].find((other) => other.cache.members()[0]!.id === peer);
      for (const [space, { expected }] of this.#applications.entries())
        for (const [key, value] of expected)
          if (donor?.spaces[space]?.has(key) === false) node.missingAtDonor.add(idOf(space, key, value));
    });
    const removed = (): void => void this.#outcome.lost++;
    cache.on('set', removed);
    cache.off('set', removed);
    return node;
  }

  #check(): void {
    for (const node of this.#nodes.values()) {
      const { uncertain } = node.cache.stats();
      for (const [space, { keys, expected }] of this.#applications.entries()) {
        this.#outcome.checked += expected.size;
        for (const key of [...keys, 'count', 'untagged']) {
          const held = node.spaces[space]!.peek(key);
          const id = idOf(space, key, held ?? expected.get(key));
          if (held === expected.get(key) || node.counted.has(id)) continue;
          node.counted.add(id);
          if (held !== undefined) this.#outcome[this.#renewedWhileBehind.has(id) ? 'renewedWhileBehind' : 'returned']++;
          else if (node.missingAtDonor.has(id)) this.#outcome.missingAtDonor++;
          else if (!node.had.has(id) && node.uncertain++ < uncertain) this.#outcome.uncertain++;
          else this.#outcome.lost++;
        }
      }
    }
  }

  #recorded<T extends object>(target: T, prefix: string): T {
    return new Proxy(target, {
      get: (_, name) => {
        const member: unknown = Reflect.get(target, name);
        if (name === 'async') return this.#recorded(member as object, 'async.');
        if (typeof member !== 'function') return member;
        this.called.add(prefix + String(name));
        return member.bind(target);
      },
    });
  }

  /** The ticks of a paused node do not run. */
  #clockOf(address: number): Clock {
    const { clock } = this.#time;
    return {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      after: (delayMs, run) => clock.after(delayMs, run),
      every: (intervalMs, run) =>
        clock.every(intervalMs, () => {
          if (this.#paused !== address) run();
        }),
    };
  }

  #anyNode(): Node {
    const running = [...this.#nodes].filter(([address]) => address !== this.#paused);
    return running[this.#random.below(running.length)]![1];
  }

  #fileOf(address: number): string {
    return join(this.#directory, `${address}.saved`);
  }
}

function idOf(space: number, key: string, value: Value | undefined): string {
  return `${space} ${key} ${value}`;
}
