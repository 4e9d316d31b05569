import { SeededRandom } from '#base';
import { Replica, type ReplicaOptions } from '#bcache';

/** The faults of a run. All times are virtual milliseconds. */
export interface WorldOptions {
  readonly seed: number;
  readonly nodes: number;
  readonly deletionDelayMs: number;
  /** Shares of messages that are lost, and that arrive twice. */
  readonly loss: number;
  readonly duplication: number;
  /** Each message takes between 0.2 ms and this, so that messages overtake each other. */
  readonly delayMs: number;
  /** Clocks are wrong by up to this, in either direction. */
  readonly skewMs: number;
  /** The class of each start of a node. Default: `Replica` of this version. */
  readonly replicaOf?: (node: SimNode) => typeof Replica;
  /** Further options for each start of a node. */
  readonly optionsOf?: (node: SimNode) => Partial<ReplicaOptions>;
}

/** A record as a replica writes it to the second tier. */
export type Stored = Parameters<Replica['recover']>[0];

interface Happening {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

const wallAtStart = Date.UTC(2026, 0, 1);
const tickMs = 200;
const firstAnswerMs = 3_000;

/** A node: its replica, the error of its clock, and whether it runs. */
export class SimNode {
  readonly index: number;
  readonly name: string;
  replica!: Replica;
  /** The wall clock's error. */
  skewMs = 0;
  pausedUntilMs = 0;
  startedAtMs = 0;
  isDown = false;
  group = 0;
  peers: string[] = [];
  starts = 0;

  constructor(index: number) {
    this.index = index;
    this.name = `n${index}`;
  }
}

/**
 * Replicas on a network that loses, duplicates, delays and reorders messages and is partitioned, under virtual time.
 * The seed determines the whole run.
 */
export class World {
  readonly random: SeededRandom;
  readonly nodes: SimNode[];
  nowMs = 0;
  /** False once the network is healed: then each message arrives once and in order. */
  isFaulty = true;
  messages = 0;
  /** The second tier, by namespace and key. */
  readonly stored: Map<string, Stored> = new Map();
  readonly #options: WorldOptions;
  #order = 0;
  readonly #heap: Happening[] = [];

  constructor(options: WorldOptions) {
    this.#options = options;
    this.random = new SeededRandom(options.seed);
    this.nodes = Array.from({ length: options.nodes }, (_, i) => new SimNode(i));
    for (const node of this.nodes) {
      node.skewMs = (this.random.next() * 2 - 1) * options.skewMs;
      this.start(node);
      this.#tickLoop(node);
      this.#viewLoop(node);
    }
  }

  /** Starts a node with nothing in memory, as a new incarnation. */
  start(node: SimNode): void {
    node.starts++;
    node.startedAtMs = this.nowMs;
    node.isDown = false;
    node.peers = [];
    const ReplicaOfNode = this.#options.replicaOf?.(node) ?? Replica;
    node.replica = new ReplicaOfNode({
      node: node.name,
      incarnation: node.starts * 1000,
      random: new SeededRandom(this.random.below(2 ** 31)),
      maxKeys: 10_000,
      maxBytes: Number.POSITIVE_INFINITY,
      eviction: 'lru',
      copy: 'freeze',
      deletionDelayMs: this.#options.deletionDelayMs,
      isShared: true,
      onWrite: (change) => this.#store(change),
      ...this.#options.optionsOf?.(node),
    });
    this.#advance(node);
  }

  /** A write reaches the second tier late, possibly after later writes, or not at all. */
  #store(change: Stored): void {
    if (this.isFaulty && this.random.next() < this.#options.loss) return;
    this.after(this.random.next() * 2_000, () => {
      const name = `${change.space}/${change.key}`;
      if (change.value.length === 0) this.stored.delete(name);
      else this.stored.set(name, change);
    });
  }

  /** Whether no running node is ahead of this one. */
  sharesTime(node: SimNode): boolean {
    const timeOf = ({ replica }: SimNode): number => replica.replicator.nowMs;
    // The others may have read their clocks some ticks later.
    return this.nodes.every((other) => other.isDown || timeOf(other) - timeOf(node) < tickMs * 5);
  }

  at(atMs: number, run: () => void): void {
    this.#heap.push({ atMs, order: this.#order++, run });
    siftUp(this.#heap);
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.nowMs + delayMs, run);
  }

  runUntil(endMs: number): void {
    while (this.#heap.length > 0 && this.#heap[0]!.atMs <= endMs) {
      const happening = pop(this.#heap);
      this.nowMs = happening.atMs;
      happening.run();
    }
    this.nowMs = endMs;
  }

  /**
   * Lets the application on a node use its cache, if it has one: `createCache` waits for the first answer of a peer,
   * but not for longer than `firstAnswerMs`.
   */
  use(node: SimNode, action: (replica: Replica) => void): void {
    if (node.replica.replicator.isReady || this.nowMs - node.startedAtMs > firstAnswerMs) this.act(node, action);
  }

  /** Lets a node do something if it runs. */
  act(node: SimNode, action: (replica: Replica) => void): void {
    if (node.isDown || node.pausedUntilMs > this.nowMs) return;
    this.#advance(node);
    action(node.replica);
    node.replica.replicator.flush();
    this.#carry(node);
  }

  #tickLoop(node: SimNode): void {
    this.act(node, (replica) => replica.tick());
    this.after(tickMs * (0.9 + this.random.next() * 0.2), () => this.#tickLoop(node));
  }

  /** Informs a node of the peers that it can reach, with a delay. */
  #viewLoop(node: SimNode): void {
    const reachable = this.nodes
      .filter((other) => other !== node && !other.isDown && this.#canTalk(node, other))
      .map((other) => other.name);
    const replica = node.replica;
    this.after(300 + this.random.next() * 1500, () => {
      // The node may have restarted since.
      if (replica === node.replica) {
        this.act(node, ({ replicator }) => {
          const came = reachable.filter((name) => !node.peers.includes(name));
          node.peers = reachable;
          replicator.setPeers(reachable);
          for (const name of came) replicator.connected(name);
        });
      }
      this.#viewLoop(node);
    });
  }

  #canTalk(a: SimNode, b: SimNode): boolean {
    return a.group === b.group;
  }

  #advance(node: SimNode): void {
    node.replica.advance(wallAtStart + this.nowMs + node.skewMs, 1000 + this.nowMs);
  }

  #carry(node: SimNode): void {
    const { messages, hasMore } = node.replica.replicator.take();
    for (const { to, bytes } of messages) {
      for (const name of to === undefined ? node.peers : [to]) {
        const other = this.nodes.find((candidate) => candidate.name === name)!;
        this.#transmit(node, other, bytes);
      }
    }
    if (hasMore) this.after(0.1, () => this.act(node, (replica) => replica.replicator.pump()));
  }

  #transmit(from: SimNode, to: SimNode, bytes: Uint8Array): void {
    const { loss, duplication, delayMs } = this.#options;
    if (this.isFaulty && this.random.next() < loss) return;
    const copies = this.isFaulty && this.random.next() < duplication ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const delay = 0.2 + (this.isFaulty ? this.random.next() ** 3 * delayMs : 0.3);
      this.after(delay, () => this.#deliver(from, to, bytes));
    }
  }

  #deliver(from: SimNode, to: SimNode, bytes: Uint8Array): void {
    if (to.isDown || !this.#canTalk(from, to)) return;
    if (to.pausedUntilMs > this.nowMs) {
      // The socket keeps the message until the process runs again.
      this.at(to.pausedUntilMs + this.random.next(), () => this.#deliver(from, to, bytes));
      return;
    }
    this.messages++;
    // A copy for each receiver, as from a socket.
    this.act(to, (replica) => replica.replicator.step(from.name, bytes.slice()));
  }
}

function isBefore(a: Happening, b: Happening): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

function siftUp(heap: Happening[]): void {
  let at = heap.length - 1;
  while (at > 0) {
    const parent = (at - 1) >> 1;
    if (!isBefore(heap[at]!, heap[parent]!)) return;
    [heap[at], heap[parent]] = [heap[parent]!, heap[at]!];
    at = parent;
  }
}

function pop(heap: Happening[]): Happening {
  const top = heap[0]!;
  const last = heap.pop()!;
  if (heap.length === 0) return top;
  heap[0] = last;
  let at = 0;
  for (;;) {
    const left = at * 2 + 1;
    if (left >= heap.length) return top;
    const right = left + 1;
    const child = right < heap.length && isBefore(heap[right]!, heap[left]!) ? right : left;
    if (!isBefore(heap[child]!, heap[at]!)) return top;
    [heap[at], heap[child]] = [heap[child]!, heap[at]!];
    at = child;
  }
}
