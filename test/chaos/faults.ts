import type { Arena } from './arena.ts';
import type { Machine } from './machine.ts';

/** Something that goes wrong for some time. */
export interface Fault {
  readonly name: string;
  /** The kind of cluster that can have this fault. Default: each. */
  readonly only?: 'memory' | 'durable';
  /** Starts the fault. Resolves with a function that ends it. */
  readonly make: (arena: Arena) => Promise<() => Promise<void> | void>;
}

type Victim = 'the leader' | 'a follower';

const pick = (arena: Arena, victim: Victim): Promise<Machine> =>
  victim === 'the leader' ? arena.leader() : arena.follower();

const kill = (victim: Victim): Fault => ({
  name: `kill -9 ${victim}`,
  make: async (arena) => {
    const machine = await pick(arena, victim);
    await machine.kill();
    return () => arena.restart(machine);
  },
});

const freeze = (victim: Victim): Fault => ({
  name: `freeze ${victim} (SIGSTOP)`,
  make: async (arena) => {
    const machine = await pick(arena, victim);
    machine.signal('SIGSTOP');
    return () => machine.signal('SIGCONT');
  },
});

/** `ways` says whether packets from the node, to it, or both are lost. */
const cut = (name: string, victim: Victim, ways: { readonly out: boolean; readonly in: boolean }): Fault => ({
  name,
  make: async (arena) => {
    const machine = await pick(arena, victim);
    return isolate(arena, machine, ways);
  },
});

async function isolate(
  { network, machines }: Arena,
  { host }: Machine,
  ways: { readonly out: boolean; readonly in: boolean },
): Promise<() => Promise<void>> {
  for (const other of machines) {
    if (ways.out) await network.cut(host, other.host);
    if (ways.in) await network.cut(other.host, host);
  }
  return () => network.heal(machines.map((machine) => machine.host));
}

const restart = (victim: Victim): Fault => ({
  name: `restart ${victim}`,
  make: async (arena) => {
    const machine = await pick(arena, victim);
    await machine.stop();
    return () => arena.restart(machine);
  },
});

/** By more than the time to live of all entries. A node that used the wall clock would lose all of them. */
const jump = (victim: Victim): Fault => ({
  name: `the wall clock of ${victim} jumps by a day`,
  make: async (arena) => {
    const machine = await pick(arena, victim);
    machine.setClock(arena.random.below(2) === 0 ? dayMs : -dayMs);
    return () => machine.setClock(0);
  },
});

const dayMs = 86_400_000;

/** Fills the disks of these machines, and writes until their nodes notice it. */
async function fill(arena: Arena, machines: readonly Machine[]): Promise<() => Promise<void>> {
  // A node frees what it can, so that space is taken as well.
  const takeSpace = (): void => {
    for (const machine of machines) machine.fill();
  };
  await arena.writeUntil('full disks', machines, ({ isDiskFull }) => isDiskFull, takeSpace);
  return async () => {
    for (const machine of machines) machine.empty();
    await arena.writeUntil('disks with room', machines, ({ isDiskFull }) => !isDiskFull);
  };
}

/** For longer than a request, a proposal and, at times, the search for an unknown outcome may take. */
const hang = (name: string, sparesLeader: boolean): Fault => ({
  name,
  only: 'durable',
  make: async (arena) => {
    const leader = await arena.leader();
    const machines = arena.machines.filter((machine) => machine !== leader || !sparesLeader);
    for (const machine of machines) machine.setHanging(true);
    await new Promise((resolve) => setTimeout(resolve, 11_000 + arena.random.below(8_000)));
    return () => {
      for (const machine of machines) machine.setHanging(false);
    };
  },
});

/**
 * Two of three nodes do not answer, but only one has lost its data. The cluster must wait for the other one, also after
 * gossip has declared it failed.
 */
const killWithout = (
  name: string,
  hold: (arena: Arena, leader: Machine) => Promise<() => Promise<void> | void>,
): Fault => ({
  name,
  make: async (arena) => {
    const [leader, follower] = [await arena.leader(), await arena.follower()];
    const end = await hold(arena, leader);
    await follower.kill();
    arena.restart(follower);
    await new Promise((resolve) => setTimeout(resolve, arena.random.below(15_000)));
    return end;
  },
});

/** The cluster begins again, empty. No acknowledged write may return that a later one had replaced. */
async function killMajority(arena: Arena, victims: readonly Machine[]): Promise<() => Promise<void>> {
  const key = `lost-${arena.random.below(1e9)}`;
  for (const value of ['old', 'new']) await arena.write(key, value);
  await Promise.all(victims.map((machine) => machine.kill()));
  arena.onLoss();
  return async () => {
    for (const machine of victims) arena.restart(machine);
    await arena.whole();
    for (const machine of arena.machines) {
      const value = await arena.read(machine, key);
      if (value !== undefined)
        throw new Error(`${machine.name} has ${key}=${value} after a majority has lost its data`);
    }
  };
}

export const faults: readonly Fault[] = [
  kill('the leader'),
  kill('a follower'),
  freeze('the leader'),
  freeze('a follower'),
  cut('cut off the leader', 'the leader', { out: true, in: true }),
  cut('cut off a follower', 'a follower', { out: true, in: true }),
  cut('the leader is not heard', 'the leader', { out: true, in: false }),
  cut('the leader hears nobody', 'the leader', { out: false, in: true }),
  {
    name: 'cut one link of the leader',
    make: async (arena) => {
      const { network, machines } = arena;
      const [leader, other] = [await arena.leader(), await arena.follower()];
      await network.cut(leader.host, other.host);
      await network.cut(other.host, leader.host);
      return () => network.heal(machines.map(({ host }) => host));
    },
  },
  jump('the leader'),
  jump('a follower'),
  restart('the leader'),
  restart('a follower'),
  {
    name: 'hand over leadership',
    make: async (arena) => {
      await arena.administer((admin) => admin.transferLeadership());
      return () => {};
    },
  },
  {
    name: 'a node joins and leaves',
    make: async (arena) => {
      const { spare, machines } = arena;
      spare.wipe();
      spare.start('--join', machines.map(({ serfAddress }) => serfAddress).join());
      await arena.whole(spare);
      return async () => {
        await arena.administer((admin) => admin.leave(spare.name));
        await spare.stop();
      };
    },
  },
  {
    name: 'the disk of the leader is full',
    only: 'durable',
    make: async (arena) => fill(arena, [await arena.leader()]),
  },
  {
    name: 'all disks are full',
    only: 'durable',
    make: (arena) => fill(arena, arena.machines),
  },
  hang('the disks of the followers hang', true),
  hang('all disks hang', false),
  killWithout('kill -9 a follower while the leader is frozen', async (_, leader) => {
    leader.signal('SIGSTOP');
    return () => leader.signal('SIGCONT');
  }),
  killWithout('kill -9 a follower while the leader is cut off', (arena, leader) =>
    isolate(arena, leader, { out: true, in: true }),
  ),
  {
    name: 'kill -9 both followers',
    only: 'memory',
    make: async (arena) => {
      const leader = await arena.leader();
      return killMajority(
        arena,
        arena.machines.filter((machine) => machine !== leader),
      );
    },
  },
  {
    name: 'kill -9 the leader and a follower',
    only: 'memory',
    make: async (arena) => {
      const survivor = await arena.follower();
      return killMajority(
        arena,
        arena.machines.filter((machine) => machine !== survivor),
      );
    },
  },
  {
    name: 'kill -9 all at once',
    only: 'durable',
    make: async (arena) => {
      await Promise.all(arena.machines.map((machine) => machine.kill()));
      return () => {
        for (const machine of arena.machines) arena.restart(machine);
      };
    },
  },
];
