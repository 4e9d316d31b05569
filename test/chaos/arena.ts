import type { Random } from '#base';
import { Client } from '#client';
import { eventually } from '#testing';
import type { Machine, NodeStatus } from './machine.ts';
import type { Network } from './network.ts';

/** How long a cluster without faults may take until all nodes are ready. Allows for a busy machine. */
const recoveryMs = 90_000;
const ballast = 'x'.repeat(900_000);

/** The cluster and its network, with the operations that faults need. */
export class Arena {
  readonly network: Network;
  /** The machines of the cluster. */
  readonly machines: readonly Machine[];
  /** Joins the cluster and leaves it again during one of the faults. */
  readonly spare: Machine;
  readonly random: Random;
  /** Called when the cluster has lost its data. */
  onLoss: () => void = () => {};

  constructor(network: Network, machines: readonly Machine[], spare: Machine, random: Random) {
    this.network = network;
    this.machines = machines;
    this.spare = spare;
    this.random = random;
  }

  /** Founds the cluster. */
  async begin(): Promise<void> {
    const [first, ...others] = this.machines;
    first!.start('--bootstrap');
    for (const machine of others) machine.start('--join', first!.serfAddress);
    await this.whole();
  }

  /** Starts the node of a machine again, unless it is running. */
  restart(machine: Machine): void {
    if (machine.isRunning) return;
    const others = this.machines.filter((other) => other !== machine).map(({ serfAddress }) => serfAddress);
    machine.start('--join', others.join());
  }

  /** Waits until all nodes, and the `extra` ones, are voters and agree on the leader. */
  async whole(...extra: readonly Machine[]): Promise<void> {
    const machines = [...this.machines, ...extra];
    const names = machines.map(({ name }) => name).join();
    await eventually(
      `a cluster of ${names} with one leader`,
      async () => {
        const views = await Promise.all(machines.map((machine) => machine.status()));
        const isWhole = views.every(
          ({ isReady, servers }) =>
            isReady &&
            servers.map(({ id }) => id).join() === names &&
            servers.every(({ voteStatus }) => voteStatus === 'Voter'),
        );
        return isWhole && views[0]?.leader !== undefined && views.every(({ leader }) => leader === views[0]?.leader);
      },
      recoveryMs,
    );
  }

  /** Waits until all nodes have applied the same entries and have equal states. Rejects if that does not happen. */
  async level(): Promise<void> {
    await eventually(
      'the same state on all nodes',
      async () => {
        const views = await Promise.all(this.machines.map((machine) => machine.status()));
        return (
          views.every(({ appliedIndex }) => appliedIndex === views[0]?.appliedIndex) &&
          views.every(({ stateHash }) => stateHash === views[0]?.stateHash)
        );
      },
      recoveryMs,
    );
  }

  /** Writes large values, which no client reads, until the status of each machine satisfies `isTrue`. */
  async writeUntil(
    what: string,
    machines: readonly Machine[],
    isTrue: (status: NodeStatus) => boolean,
    beforeWrite?: () => void,
  ): Promise<void> {
    let writes = 0;
    await eventually(
      what,
      async () => {
        const url = `http://${this.machines[writes % this.machines.length]!.rpcAddress}/ballast${++writes % 10}`;
        beforeWrite?.();
        // More data is refused before a disk is full. Deletions of long keys still fill the log.
        const remove = () => fetch(url.padEnd(60_000, 'x'), { method: 'DELETE', signal: AbortSignal.timeout(5_000) });
        await Promise.allSettled(Array.from({ length: 8 }, remove));
        // The write may fail because the disks are full.
        await fetch(url, { method: 'PUT', body: ballast, signal: AbortSignal.timeout(5_000) }).catch(() => {});
        return (await Promise.all(machines.map((machine) => machine.status()))).every(isTrue);
      },
      recoveryMs,
    );
  }

  /** Resolves when the write is acknowledged. */
  async write(key: string, value: string): Promise<void> {
    await using client = this.#client();
    await client.set(key, value);
  }

  /** The value of a key at one node; undefined if it has none. */
  async read(machine: Machine, key: string): Promise<string | undefined> {
    const answer = await fetch(`http://${machine.rpcAddress}/${key}`, { signal: AbortSignal.timeout(5_000) });
    if (answer.status === 404) return undefined;
    if (!answer.ok) throw new Error(`${machine.name} answered ${answer.status}: ${await answer.text()}`);
    return answer.text();
  }

  async leader(): Promise<Machine> {
    return eventually('a leader', async () => {
      for (const machine of this.machines) if ((await machine.status()).role === 'leader') return machine;
      return undefined;
    });
  }

  async follower(): Promise<Machine> {
    const leader = await this.leader();
    const followers = this.machines.filter((machine) => machine !== leader);
    return followers[this.random.below(followers.length)]!;
  }

  /** Runs a command of an operator. */
  async administer<Result>(ask: (admin: Client['admin']) => Promise<Result>): Promise<Result> {
    await using client = this.#client();
    return await ask(client.admin);
  }

  #client(): Client {
    return new Client({ address: this.machines.map(({ rpcAddress }) => rpcAddress), timeoutMs: 20_000 });
  }
}
