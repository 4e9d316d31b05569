import { Replica } from '#bcache';
import { Overwritten } from './overwritten.ts';
import { type SimNode, World } from './world.ts';

/** The counts and the faults of a run. A run without faults has passed. */
export interface Outcome {
  readonly seed: number;
  readonly faults: readonly string[];
  readonly keys: number;
  readonly writes: number;
  readonly messages: number;
  readonly pulls: number;
  readonly states: number;
}

export interface StoryOptions {
  /** Default 20. */
  readonly nodes?: number;
  /**
   * The class of each start of a node. Default: `Replica` of this version. With this option, no key is set
   * while another node fills it: older versions guarantee nothing for that case.
   */
  readonly replicaOf?: (node: SimNode) => typeof Replica;
}

/** Half of the starts run the released version. */
export function upgrade(released: typeof Replica): StoryOptions {
  const isNew = (node: SimNode): boolean => (node.index + node.starts) % 2 === 0;
  return { replicaOf: (node) => (isNew(node) ? Replica : released) };
}

const faultsEndMs = 60_000;
const endMs = 110_000;
const deletionDelayMs = 12_000;
const keys = 40;
const counters = 10;
const spaces = ['', 'users'];
const tags = ['red', 'blue'];
const dayMs = 86_400_000;
/** Keys that are set only before this time... */
const doomedSetMs = 8_000;
/** ...and deleted after this one, when every node has heard of those that set them. */
const doomedDeleteMs = 20_000;
const doomed = ['doomed-0', 'doomed-1', 'doomed-2', 'doomed-3'];
/** Keys that are set while a filler of another node runs. */
const filled = ['filled-0', 'filled-1', 'filled-2', 'filled-3'];

/**
 * The nodes write, count, delete, clear, invalidate and read a second tier for a minute. Meanwhile messages are lost,
 * clocks are wrong and are set, and nodes pause, crash and restart. Then all faults end. After that all nodes must hold
 * the same data, without any value that was deleted or overwritten.
 */
export function runStory(seed: number, options: StoryOptions = {}): Outcome {
  const skewMs = [0, 400, 60_000, dayMs][(seed >> 2) % 4]!;
  const world = new World({
    ...options,
    seed,
    nodes: options.nodes ?? 20,
    deletionDelayMs,
    loss: [0, 0.02, 0.1, 0.2][seed % 4]!,
    duplication: 0.05,
    delayMs: [5, 50, 400][seed % 3]!,
    skewMs,
  });
  const random = world.random;
  const overwritten = new Overwritten(spaces);
  let writes = 0;
  /** Keys that some node has taken back from the second tier. */
  const recovered = new Set<string>();

  const pick = (): SimNode => world.nodes[random.below(world.nodes.length)]!;
  const writeLoop = (): void => {
    if (world.nowMs >= faultsEndMs) return;
    writes++;
    const [writer, dice, value] = [pick(), random.below(100), random.below(1e9)];
    world.use(writer, (replica) => overwritten.note(writer, () => write(replica, dice, value)));
    world.use(pick(), (replica) => count(replica, random.below(100)));
    world.after(random.next() * 120, writeLoop);
  };
  const write = (replica: Replica, dice: number, value: number): void => {
    const space = replica.store.space(spaces[random.below(spaces.length)]!);
    const key = `k${random.below(keys)}`;
    if (dice < 60) replica.set(space, key, { value }, { ttlMs: Number.POSITIVE_INFINITY });
    else if (dice < 68) replica.set(space, key, { value }, { ttlMs: 4000 });
    else if (dice < 76) replica.set(space, key, { value }, { ttlMs: Number.POSITIVE_INFINITY, tags: [pickTag()] });
    else if (dice < 92) replica.delete(space, key);
    else if (dice < 94) {
      // A miss reads the second tier, which can contain an old value.
      if (recover(replica, `${space.name}/${key}`)) recovered.add(`${space.name}/${key}`);
    } else if (dice < 97) replica.invalidate(space, pickTag());
    else if (dice < 98) replica.clear(space);
    else if (dice === 98) replica.deletePrefix(space, `k${random.below(4)}`);
    else {
      const startedAt = replica.replicator.stamp();
      replica.fill(space, key, { value }, { ttlMs: Number.POSITIVE_INFINITY }, startedAt, 5);
    }
  };
  const recover = (replica: Replica, name: string): boolean => {
    const stored = world.stored.get(name);
    if (stored === undefined || replica.store.entries.find(replica.store.space(stored.space), stored.key) >= 0)
      return false;
    return replica.recover(stored) !== undefined;
  };
  /** Counters are also set, touched and deleted in between. */
  const count = (replica: Replica, dice: number): void => {
    const space = replica.store.space(spaces[random.below(spaces.length)]!);
    const number = random.below(counters);
    const key = `count${number}`;
    const ttlMs = number % 2 === 0 && dice < 20 ? 3_000 : Number.POSITIVE_INFINITY;
    if (dice < 85) replica.increment(space, key, 1 + random.below(9), ttlMs);
    else if (dice < 90) replica.set(space, key, random.below(100), { ttlMs: Number.POSITIVE_INFINITY });
    else if (dice < 93) replica.set(space, key, 'no number', { ttlMs: Number.POSITIVE_INFINITY });
    else if (dice < 97) replica.delete(space, key);
    else replica.touch(space, `k${random.below(keys)}`, Number.POSITIVE_INFINITY);
  };
  const pickTag = (): string => tags[random.below(tags.length)]!;

  const deleters = new Set<SimNode>();
  for (const key of doomed) {
    const deleter = pick();
    deleters.add(deleter);
    for (let i = 0; i < 5; i++)
      world.at(random.next() * doomedSetMs, () =>
        world.use(pick(), (r) => r.set(r.store.space(''), key, 'doomed', { ttlMs: Number.POSITIVE_INFINITY })),
      );
    // The deleter must run, and must have heard of the nodes that set the key.
    const deleteSoon = (): void => {
      deleter.pausedUntilMs = 0;
      if (deleter.isDown) world.start(deleter);
      if (world.sharesTime(deleter)) world.act(deleter, (replica) => replica.delete(replica.store.space(''), key));
      else world.after(200, deleteSoon);
    };
    world.at(doomedDeleteMs + random.next() * 5_000, deleteSoon);
  }

  const splitLoop = (): void => {
    if (world.nowMs >= faultsEndMs - 5_000) return;
    const groups = 1 + random.below(3);
    for (const node of world.nodes) node.group = random.below(groups);
    world.after(random.next() * 20_000, () => {
      for (const node of world.nodes) node.group = 0;
      world.after(random.next() * 8_000, splitLoop);
    });
  };
  const troubleLoop = (): void => {
    if (world.nowMs >= faultsEndMs - 1_000) return;
    const node = pick();
    const dice = random.below(10);
    if (dice < 5) node.pausedUntilMs = world.nowMs + random.next() * (dice < 1 ? 25_000 : 3_000);
    else if (dice < 7 && !isDeleter(node)) {
      node.isDown = true;
      world.after(random.next() * 10_000, () => node.isDown && world.start(node));
    } else if (dice < 9) node.skewMs = (random.next() * 2 - 1) * skewMs;
    world.after(random.next() * 4_000, troubleLoop);
  };
  // A deletion that only a crashed node knew of is lost with it, like any other write.
  const isDeleter = (node: SimNode): boolean =>
    world.nowMs > doomedDeleteMs - 11_000 && (world.nowMs < doomedDeleteMs + 30_000 || deleters.has(node));

  writeLoop();
  splitLoop();
  troubleLoop();
  world.runUntil(faultsEndMs);
  world.isFaulty = false;
  for (const node of world.nodes) {
    node.group = 0;
    node.pausedUntilMs = 0;
    if (node.isDown) world.start(node);
  }
  world.runUntil(endMs - 20_000);
  if (options.replicaOf === undefined) for (const key of filled) setWhileFilling(world, key);
  world.runUntil(endMs);
  const faults = finishUpgrade(world, options);

  // A record that only a crashed node had sent can remain in the second tier. A node that takes it back does not inform
  // the others: they find it there too.
  const held = new Set(world.nodes.flatMap((node) => [...contents(node.replica).keys()]));
  for (const name of recovered)
    if (held.has(name)) for (const node of world.nodes) world.act(node, (replica) => recover(replica, name));

  const all = world.nodes.map((node) => contents(node.replica));
  const sum = (of: (replica: Replica) => number): number =>
    world.nodes.reduce((total, node) => total + of(node.replica), 0);
  return {
    seed,
    faults: [
      ...faults,
      ...differences(world.nodes),
      ...undead(all),
      ...overwritten.faults(world.nodes),
      ...bounds(world),
    ],
    keys: all[0]!.size,
    writes,
    messages: world.messages,
    pulls: sum((replica) => replica.replicator.stats.pulls),
    states: sum((replica) => replica.replicator.stats.states),
  };
}

/** Restarts the nodes of the released version one by one with this version. Before, all nodes must hold the same data. */
function finishUpgrade(world: World, { replicaOf }: StoryOptions): readonly string[] {
  if (replicaOf === undefined) return [];
  const isNew = (node: SimNode): boolean => replicaOf(node) === Replica;
  const faults = differences(world.nodes);
  for (const node of world.nodes) {
    if (isNew(node)) continue;
    world.start(node);
    world.runUntil(world.nowMs + 1_000);
  }
  world.runUntil(world.nowMs + 20_000);
  return faults;
}

/** One node fills a key. Another one sets it while the filler runs. */
function setWhileFilling(world: World, key: string): void {
  const { random, nodes } = world;
  const [filler, setter] = [nodes[random.below(nodes.length)]!, nodes[random.below(nodes.length)]!];
  const ttlMs = Number.POSITIVE_INFINITY;
  world.act(filler, (replica) => {
    const startedAt = replica.replicator.stamp();
    world.after(20, () => world.act(filler, (r) => r.fill(r.store.space(''), key, 'filled', { ttlMs }, startedAt, 20)));
  });
  world.after(10, () => world.act(setter, (replica) => replica.set(replica.store.space(''), key, 'set', { ttlMs })));
}

function contents(replica: Replica): Map<string, string> {
  const found = new Map<string, string>();
  for (const name of spaces) {
    const space = replica.store.space(name);
    for (const key of replica.store.entries.keysOf(space)) {
      const value = JSON.stringify(replica.store.entries.valueAt(replica.store.entries.find(space, key)));
      found.set(`${name}/${key}`, value);
    }
  }
  return found;
}

/** The keys for which a node does not have the value of the first node. */
function differences(nodes: readonly SimNode[]): string[] {
  const faults: string[] = [];
  const [first, ...others] = nodes.map((node) => ({ node, held: contents(node.replica) }));
  if (!first) return faults;
  for (const { node, held } of others)
    for (const key of new Set([...first.held.keys(), ...held.keys()]))
      if (first.held.get(key) !== held.get(key))
        faults.push(`${first.node.name} has ${key} = ${first.held.get(key)}, ${node.name} has ${held.get(key)}`);
  return faults;
}

function undead(all: readonly Map<string, string>[]): string[] {
  return all.flatMap((held, index) => [
    ...doomed.filter((key) => held.has(`/${key}`)).map((key) => `n${index} still has the deleted ${key}`),
    ...filled
      .filter((key) => held.get(`/${key}`) === '"filled"')
      .map((key) => `n${index} has a filled value for ${key}`),
  ]);
}

/** No node keeps records of removed data. */
function bounds(world: World): string[] {
  return world.nodes.flatMap(({ name, replica }) => [
    ...(replica.replicator.isSyncing ? [`${name} still takes a state`] : []),
    ...(replica.replicator.isReady ? [] : [`${name} is not ready`]),
    ...(replica.store.tombstones > 0 ? [`${name} keeps ${replica.store.tombstones} tombstones`] : []),
    ...(replica.replicator.origins > world.nodes.length * 2
      ? [`${name} keeps ${replica.replicator.origins} origins`]
      : []),
  ]);
}
