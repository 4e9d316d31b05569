import { SeededRandom } from '#base';
import type { Cache } from '#bcache';
import { DiscoveryHub } from '../bcache/discovery-hub.ts';
import type { Open } from './bcache-open.ts';
import { VirtualTime } from './virtual-time.ts';

/** The table of hashed tombstones that the stories need. The real one would take a hundred times as many writes. */
export const smallTable = ['sharedTombstones = 65_536', 'sharedTombstones = 256'] as const;

const sessions = 200;
const maxKeys = 1_000;
const deletionDelay = 8_000;
const trafficMs = 50;

interface Node {
  readonly cache: Cache<string>;
  readonly address: number;
  /** Full states that it has taken. */
  states: number;
}

/**
 * Whole caches in a pool that has run for long: each node has evicted keys, its table of hashed tombstones and its history
 * are full, and its oldest sessions are older than both. Short-lived keys come and go all the time. Everything fits.
 */
export class AgedPool {
  readonly #random: SeededRandom;
  readonly #time = new VirtualTime();
  readonly #hub: DiscoveryHub;
  readonly #create: Open;
  #nodes: Node[] = [];
  /** What the application has written last. Undefined for a deleted key. */
  readonly #written = new Map<string, string | undefined>();
  readonly #faults: string[] = [];
  #historyBytes = '64kb';
  #nextKey = 0;

  constructor(seed: number, create: Open) {
    this.#random = new SeededRandom(seed);
    this.#hub = new DiscoveryHub(this.#time.clock, this.#random);
    this.#create = create;
  }

  /** Replaces ten nodes, three at a time. With `released`, the pool begins on that version. */
  async deploy(released?: Open): Promise<string[]> {
    await this.#age(10, released);
    const old = [...this.#nodes];
    for (let first = 0; first < old.length; first += 3) {
      const leaving = old.slice(first, first + 3);
      const peers = this.#nodes.map(({ address }) => address);
      this.#hub.slow(peers[this.#random.below(peers.length)]!, this.#random.below(500));
      await this.#time.finish(Promise.all(leaving.map(({ address }) => this.#join(address + old.length, peers))));
      await this.#time.finish(Promise.all(leaving.map((node) => this.#close(node))));
      this.#changeSessions(this.#nodes.at(-1)!, 10);
      await this.#time.pass(1_000);
    }
    await this.#time.pass(3_000);
    for (const node of this.#nodes) {
      this.#check(node, 'after the deployment');
      // The released version counts its expired keys, and so seems to have more.
      if (node.states > (released ? 5 : 2))
        this.#faults.push(`${node.cache.peerId} has taken ${node.states} full states`);
    }
    return this.#faults;
  }

  /** The updates during the transfer exceed the new node's history, so it cannot check its peer's voucher. */
  joinBeyondHistory(): Promise<string[]> {
    return this.join('8kb');
  }

  /** A node joins one that is slow, so that many keys expire during the transfer. */
  async join(joinedHistoryBytes: string = this.#historyBytes): Promise<string[]> {
    await this.#age(1);
    this.#historyBytes = joinedHistoryBytes;
    const joined = this.#join(1, [0]);
    await this.#time.pass(200 + this.#random.below(100));
    this.#hub.slow(0, 2_000);
    await this.#time.finish(joined);
    return this.#faults;
  }

  /** The earlier of two new nodes ends its top-up after 100 s, and then no longer reports that it may lack keys. */
  async joinLater(): Promise<string[]> {
    await this.#age(2);
    await this.#time.finish(this.#join(2, [0]));
    await this.#time.pass(95_000);
    // The later node takes its states from the two old nodes.
    this.#hub.slow(2, 2_000);
    await this.#time.finish(this.#join(3, [0]));
    await this.#time.pass(15_000);
    const { states } = this.#nodes.at(-1)!;
    return states > 2 ? [`the later node has taken ${states} full states`] : this.#faults;
  }

  /** What the restarted node writes alone exceeds its history, so it cannot check its peer's voucher. */
  handOverBeyondHistory(): Promise<string[]> {
    return this.handOver('8kb');
  }

  /** A node without peers restarts and serves traffic alone. Then the other one closes. */
  async handOver(restartedHistoryBytes: string = this.#historyBytes): Promise<string[]> {
    await this.#age(2);
    const [first, second] = this.#nodes as [Node, Node];
    await this.#time.finish(this.#close(first));
    this.#historyBytes = restartedHistoryBytes;
    const restarted = await this.#start(first.address, []);
    await this.#time.pass(1_000 + this.#random.below(3_000));
    await this.#time.finish(this.#close(second));
    this.#check(restarted, 'after the handover');
    return this.#faults;
  }

  /** A node misses more updates than the history has, and takes a full state although its table has long overflowed. */
  async catchUp(): Promise<string[]> {
    await this.#age(3);
    const [writer, lagging] = this.#nodes as [Node, Node];
    const { states } = lagging;
    const heal = this.#hub.deafen(lagging.address);
    this.#changeSessions(writer, 50);
    await this.#time.pass(3_000);
    heal();
    await this.#time.pass(9_000);
    if (lagging.states === states) this.#faults.push('the history was long enough');
    for (const node of this.#nodes) this.#check(node, 'after it has caught up');
    return this.#faults;
  }

  /** Slow fills and updates. Another node writes or invalidates some of their keys meanwhile, and all forget that write. */
  async fill(): Promise<string[]> {
    await this.#age(3);
    const [filler, other] = [this.#nodes[this.#random.below(2)]!.cache, this.#nodes[2]!.cache];
    const fillMs = 2_000 + this.#random.below(12_000);
    const slowly = (): Promise<string> =>
      new Promise((resolve) => this.#time.clock.after(fillMs, () => resolve('slow')));
    const calls = ['kept', 'expired', 'deleted', 'invalidated'].map((key) =>
      filler.getOrSet(key, slowly, { tags: [key] }),
    );
    calls.push(filler.update('updated', slowly, { hardTimeout: '30s' }));
    await this.#time.pass(300);
    other.set('expired', 'newer', '10ms');
    other.delete('deleted');
    other.invalidateTags('invalidated');
    await this.#time.finish(Promise.all(calls));
    await this.#time.pass(100);
    for (const key of ['kept', 'updated']) this.#written.set(key, 'slow');
    for (const key of ['expired', 'deleted', 'invalidated']) this.#written.set(key, undefined);
    for (const node of this.#nodes) this.#check(node, `after fills of ${fillMs} ms`);
    return this.#faults;
  }

  async #age(count: number, create = this.#create): Promise<void> {
    for (let address = 0; address < count; address++) await this.#start(address, address === 0 ? [] : [0], create);
    const first = this.#nodes[0]!;
    for (let i = 0; i < maxKeys + 10; i++) first.cache.set(`page:${i}`, '');
    first.cache.deletePrefix('page:');
    for (let i = 0; i < sessions; i++) this.#write(first, `session:${i}`, this.#session());
    this.#changeSessions(first, 20);
    await this.#time.pass(deletionDelay);
    this.#time.clock.every(trafficMs, () => this.#traffic());
    await this.#time.pass(2_500);
    for (const node of this.#nodes) node.states = 0;
  }

  /** About 400 short-lived keys a second. */
  #traffic(): void {
    for (let i = this.#random.below(40); i > 0; i--) {
      const { cache } = this.#nodes[this.#random.below(this.#nodes.length)]!;
      cache.set(`seen:${this.#nextKey++}`, '', `${1 + this.#random.below(200)}ms`);
    }
  }

  async #join(address: number, peers: readonly number[]): Promise<void> {
    const node = await this.#open(address, peers, this.#create);
    await node.cache.ready();
    this.#check(node, 'when it is ready');
  }

  async #start(address: number, peers: readonly number[], create = this.#create): Promise<Node> {
    const node = await this.#time.finish(this.#open(address, peers, create));
    await this.#time.finish(node.cache.ready());
    return node;
  }

  async #open(address: number, peers: readonly number[], create: Open): Promise<Node> {
    const warn = (fields: object, message?: string): void => {
      // The released version can fail here.
      if (create === this.#create && `${JSON.stringify(fields)}${message}`.includes('handover-incomplete'))
        this.#faults.push(`n${address} has reported handover-incomplete`);
    };
    const counts = { states: 0 };
    const cache = await create<string>(
      {
        bus: this.#hub.bus(address, peers),
        clock: this.#time.clock,
        random: new SeededRandom(this.#random.below(2 ** 31)),
        logger: { debug() {}, info() {}, warn, error() {} },
        historyBytes: this.#historyBytes,
        maxKeys,
        deletionDelay,
      },
      (starting) => starting.on('sync-end', ({ ok }) => ok && counts.states++),
    );
    const node = Object.assign(counts, { cache, address });
    this.#nodes.push(node);
    return node;
  }

  #close(node: Node): Promise<void> {
    this.#nodes = this.#nodes.filter((other) => other !== node);
    return node.cache.close();
  }

  /** Large enough that a full state takes many round trips. */
  #session(): string {
    return `${this.#random.below(2 ** 30)}`.padEnd(6_000);
  }

  #changeSessions(node: Node, count: number): void {
    for (let i = 0; i < count; i++)
      this.#write(node, `session:${this.#random.below(sessions)}`, i % 2 === 0 ? this.#session() : undefined);
  }

  #write({ cache }: Node, key: string, value: string | undefined): void {
    if (value === undefined) cache.delete(key);
    else cache.set(key, value);
    this.#written.set(key, value);
  }

  #check({ cache }: Node, when: string): void {
    const wrong = [...this.#written].filter(([key, value]) => cache.peek(key) !== value).map(([key]) => key);
    const outdated = wrong.filter((key) => cache.has(key));
    const missing = wrong.filter((key) => !cache.has(key));
    if (outdated.length > 0) this.#faults.push(`${cache.peerId} has outdated values ${when}: ${outdated}`);
    if (missing.length > 0)
      this.#faults.push(`${cache.peerId} lacks ${missing.length} keys ${when}, such as ${missing[0]}`);
  }
}
