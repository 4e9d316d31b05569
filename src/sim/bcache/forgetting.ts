import { Replica } from '#bcache';
import { type SimNode, World } from './world.ts';

const endMs = 40_000;
/** Keys that are filled, overwritten and deleted. */
const keys = 150;

/**
 * Five nodes with tiny tables of hashed tombstones and short histories forget nearly all that they remove. They fill keys
 * slowly, while messages are lost and reordered, and nodes are partitioned and restart. Returns the faults: a node must
 * never store a version of a key that is older than one that it has held or deleted.
 */
export function runForgetting(seed: number, replicaClass: typeof Replica = Replica): string[] {
  const faults: string[] = [];
  const newest = new WeakMap<Replica, Map<string, number>>();
  const note = ({ name, replica }: SimNode, key: string, stamp: number): void => {
    const stamps = newest.get(replica) ?? new Map<string, number>();
    if (stamp < (stamps.get(key) ?? 0)) faults.push(`${name} has taken an outdated value of ${key}`);
    else newest.set(replica, stamps.set(key, stamp));
  };
  const onSet = (node: SimNode, key: string): void => {
    const { store } = node.replica;
    note(node, key, store.entries.stampAt(store.entries.find(store.space(''), key)));
  };
  const world = new World({
    seed,
    nodes: 5,
    deletionDelayMs: 3_000,
    loss: [0, 0.02, 0.1][seed % 3]!,
    duplication: 0.05,
    delayMs: [5, 400, 1_500, 50][seed % 4]!,
    skewMs: 0,
    replicaOf: () => replicaClass,
    optionsOf: (node) => ({ hashedTombstones: 8, logBytes: 16_384, onSet: (_, key) => onSet(node, key) }),
  });
  const { random, nodes } = world;
  const pick = (): SimNode => nodes[random.below(nodes.length)]!;

  const fill = (node: SimNode, replica: Replica, key: string): void => {
    const running = replica.beginFill(replica.store.space(''), key);
    world.after(random.next() * 3_000, () => {
      if (node.replica === replica)
        world.act(node, () => {
          running.vouch();
          replica.fill(replica.store.space(''), key, 'filled', { ttlMs: 5_000 }, running.stamp, 1);
        });
      running.end();
    });
  };
  const write = (node: SimNode, replica: Replica): void => {
    const [space, key, dice] = [replica.store.space(''), `k${random.below(keys)}`, random.below(10)];
    if (dice < 2) fill(node, replica, key);
    else if (dice < 3) replica.set(space, key, 'lasting', { ttlMs: Number.POSITIVE_INFINITY });
    else if (dice < 9) replica.set(space, key, 'brief', { ttlMs: 50 });
    else {
      replica.delete(space, key);
      note(node, key, replica.replicator.time.last);
    }
  };
  for (let atMs = 0; atMs < endMs; atMs += 15)
    world.at(atMs, () => {
      const node = pick();
      world.use(node, (replica) => write(node, replica));
    });
  for (let atMs = 6_000; atMs < endMs; atMs += 8_000) {
    world.at(atMs, () => {
      if (random.below(3) === 0) world.start(pick());
      for (const node of nodes) node.group = random.below(2);
    });
    world.at(atMs + random.next() * 5_000, () => {
      for (const node of nodes) node.group = 0;
    });
  }
  world.runUntil(endMs);
  return faults;
}
