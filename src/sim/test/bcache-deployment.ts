import { SeededRandom } from '#base';
import type { Cache, createCache } from '#bcache';
import { DiscoveryHub } from '../bcache/discovery-hub.ts';
import { VirtualTime } from './virtual-time.ts';

type Create = typeof createCache;

interface Server {
  readonly peers: number[];
  readonly maxKeys: number;
}

const roomForAll = 10_000;
const fillMs = 1_000;

/** Whole caches under virtual time, with generated lists of peers, limits, slow nodes and orders of restarts. */
export class Deployment {
  readonly #random: SeededRandom;
  readonly #time = new VirtualTime();
  readonly #clock = this.#time.clock;
  readonly #hub: DiscoveryHub;
  readonly #create: Create;
  readonly #servers: Server[] = [];
  readonly #caches: Cache<number>[] = [];
  /** What the application has written last. Undefined for a deleted key. */
  readonly #written = new Map<string, number | undefined>();
  readonly #faults: string[] = [];

  constructor(seed: number, create: Create) {
    this.#random = new SeededRandom(seed);
    this.#hub = new DiscoveryHub(this.#clock, this.#random);
    this.#create = create;
  }

  /** Restarts each node once, and waits only for `ready`. With `released`, the pool begins on that version. */
  async restart(released?: Create): Promise<string[]> {
    const count = 2 + this.#random.below(4);
    await this.#bootstrap(count, released);
    this.#write(0, 300);
    await this.#time.pass(1_000);
    for (const address of this.#shuffled(count)) {
      this.#slowOne();
      await this.#time.finish(this.#caches[address]!.close());
      await this.#time.pass(this.#random.below(3_000));
      this.#slowOne();
      await this.#start(address);
      // The released version passes nothing on when it closes.
      if (released) await this.#time.finish(this.#caches[address]!.ready({ members: count }));
      if (address < 2) this.#write(address, this.#random.below(2) * 10);
      if (released) await this.#time.pass(3_000);
    }
    await this.#time.pass(25_000);
    for (const address of this.#servers.keys()) this.#check(address, 'after the restarts');
    return this.#faults;
  }

  /** Adds nodes while a peer is slow. Each must have all keys that fit it at the moment when it is ready. */
  async grow(): Promise<string[]> {
    await this.#bootstrap(3 + this.#random.below(3));
    for (const maxKeys of [150, roomForAll]) {
      this.#write(0, 300);
      await this.#time.pass(6_000);
      const address = this.#servers.length;
      this.#servers.push({ peers: [this.#random.below(address)], maxKeys });
      for (const large of [0, 1]) this.#hub.slow(large, this.#random.below(4_000));
      await this.#start(address);
      this.#check(address, 'when it is ready');
    }
    return this.#faults;
  }

  /** All of 20 nodes miss one key, while the database fails for one, some or all of them. */
  async fill(): Promise<string[]> {
    await this.#bootstrap(20);
    for (const brokenCount of [1, 2 + this.#random.below(18), 20]) {
      const error = new Error('the database is down');
      const beganMs = this.#clock.monotonicMs();
      let calls = 0;
      const read = async (cache: Cache<number>): Promise<void> => {
        let isBroken = false;
        const filler = async (): Promise<number> => {
          // The worst case: the broken nodes get the lease first.
          isBroken = ++calls <= brokenCount;
          await new Promise<void>((resolve) => this.#clock.after(fillMs, resolve));
          if (isBroken) throw error;
          return 1;
        };
        const result = await cache.getOrSet(`page ${brokenCount}`, filler).catch((fault: unknown) => fault);
        const tookMs = this.#clock.monotonicMs() - beganMs;
        if (result !== (isBroken ? error : 1)) this.#faults.push(`${cache.peerId} got ${result}`);
        if (tookMs > 3.3 * fillMs) this.#faults.push(`${cache.peerId} waited ${tookMs} ms`);
      };
      await this.#time.finish(Promise.all(this.#caches.map(read)));
      if (brokenCount === 1 && calls !== 2) this.#faults.push(`one failure caused ${calls} fills`);
    }
    return this.#faults;
  }

  /** The lists of peers form a random tree, whose edges have any direction. Nodes 0 and 1 have room for all keys. */
  async #bootstrap(count: number, create = this.#create): Promise<void> {
    for (let address = 0; address < count; address++)
      this.#servers.push({
        peers: [],
        maxKeys: address < 2 || this.#random.below(3) === 0 ? roomForAll : 10 + this.#random.below(90),
      });
    const order = this.#shuffled(count);
    for (let i = 1; i < count; i++) {
      const [a, b] = [order[i]!, order[this.#random.below(i)]!];
      const direction = this.#random.below(4);
      if (direction !== 0) this.#servers[a]!.peers.push(b);
      if (direction < 2) this.#servers[b]!.peers.push(a);
    }
    for (const address of order) await this.#start(address, create);
    await this.#time.finish(Promise.all(this.#caches.map((cache) => cache.ready({ members: count }))));
  }

  async #start(address: number, create = this.#create): Promise<void> {
    const { peers, maxKeys } = this.#servers[address]!;
    const random = new SeededRandom(this.#random.below(2 ** 31));
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const bus = this.#hub.bus(address, peers);
    const cache = await this.#time.finish(create<number>({ bus, maxKeys, clock: this.#clock, random, logger }));
    this.#caches[address] = cache;
    await this.#time.finish(cache.ready());
  }

  #write(address: number, count: number): void {
    for (let i = 0; i < count; i++) {
      const key = `k${this.#random.below(400)}`;
      const value = this.#random.below(10) === 0 ? undefined : this.#random.below(2 ** 30);
      if (value === undefined) this.#caches[address]!.delete(key);
      else this.#caches[address]!.set(key, value);
      this.#written.set(key, value);
    }
  }

  #check(address: number, when: string): void {
    const cache = this.#caches[address]!;
    const keys = [...cache.keys()];
    const living = [...this.#written.values()].filter((value) => value !== undefined).length;
    // A deletion can leave a free place in a full node.
    const wanted = Math.min(living, this.#servers[address]!.maxKeys - 5);
    if (keys.length < wanted) this.#faults.push(`${cache.peerId} has ${keys.length} of ${wanted} keys ${when}`);
    const outdated = keys.filter((key) => cache.peek(key) !== this.#written.get(key));
    if (outdated.length > 0) this.#faults.push(`${cache.peerId} has outdated values ${when}: ${outdated}`);
  }

  #slowOne(): void {
    if (this.#random.below(2) === 0)
      this.#hub.slow(this.#random.below(this.#servers.length), this.#random.below(2_500));
  }

  #shuffled(count: number): number[] {
    const order: number[] = [];
    for (let i = 0; i < count; i++) order.splice(this.#random.below(i + 1), 0, i);
    return order;
  }
}
