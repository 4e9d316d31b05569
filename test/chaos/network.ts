import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { promisify } from 'node:util';
import { eventually, until } from '#testing';

const run = promisify(execFile);
/** No machine has this MAC address, so that packets to it are lost silently. */
const nowhere = '02:00:00:00:00:ff';

/** A host in the network: a namespace with one interface. */
export interface Host {
  readonly address: string;
  /** The start of a command line that runs a program on this host. */
  readonly enter: readonly string[];
}

/**
 * A network of a bridge and several hosts, each with one address. This program needs a network namespace of its own for
 * it. Each direction between two hosts can be cut separately: the packets are then sent to a MAC address that nobody
 * has.
 */
export class Network {
  readonly #holders: ChildProcess[] = [];
  readonly #cuts = new Set<string>();

  static async create(): Promise<Network> {
    await run('ip', ['link', 'set', 'lo', 'up']);
    await run('ip', ['link', 'add', 'hub', 'type', 'bridge']);
    await run('ip', ['address', 'add', '10.9.0.254/24', 'dev', 'hub']);
    await run('ip', ['link', 'set', 'hub', 'up']);
    return new Network();
  }

  async addHost(): Promise<Host> {
    const number = this.#holders.length + 1;
    // The process keeps the namespace alive, and ends with this program.
    const holder = spawn('unshare', ['--net', 'cat'], { stdio: ['pipe', 'ignore', 'inherit'] });
    this.#holders.push(holder);
    const namespace = `/proc/${holder.pid}/ns/net`;
    await until(`namespace ${number}`, () => readlinkSync(namespace) !== readlinkSync('/proc/self/ns/net'));
    const host = { address: `10.9.0.${number}`, enter: ['nsenter', `--net=${namespace}`] };
    const port = `port${number}`;
    await run('ip', ['link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(holder.pid)]);
    await run('ip', ['link', 'set', port, 'master', 'hub', 'up']);
    await this.#at(host, 'link', 'set', 'lo', 'up');
    await this.#at(host, 'address', 'add', `${host.address}/24`, 'dev', 'eth0');
    await this.#at(host, 'link', 'set', 'eth0', 'up');
    return host;
  }

  /** Gives a host a default route through a second network on which it reaches no other host, as Docker Swarm does. */
  async addGateway(host: Host): Promise<void> {
    await this.#at(host, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'gateway');
    await this.#at(host, 'address', 'add', `${host.address.replace('10.9.', '172.18.')}/16`, 'dev', 'eth1');
    for (const name of ['gateway', 'eth1']) await this.#at(host, 'link', 'set', name, 'up');
    await this.#at(host, 'route', 'add', 'default', 'via', '172.18.0.254');
    // Node.js lists only interfaces that are running, which the kernel reports a moment later.
    const [program, ...args] = host.enter;
    await eventually('the gateway runs', async () =>
      /state UP/.test((await run(program!, [...args, 'ip', 'link', 'show', 'eth1'])).stdout),
    );
  }

  /** Drops all packets from `from` to `to`. */
  async cut(from: Host, to: Host): Promise<void> {
    const name = `${from.address}>${to.address}`;
    if (from === to || this.#cuts.has(name)) return;
    this.#cuts.add(name);
    await this.#at(from, 'neighbour', 'replace', to.address, 'lladdr', nowhere, 'dev', 'eth0', 'nud', 'permanent');
  }

  async heal(hosts: readonly Host[]): Promise<void> {
    for (const from of hosts)
      for (const to of hosts)
        if (this.#cuts.delete(`${from.address}>${to.address}`))
          await this.#at(from, 'neighbour', 'delete', to.address, 'dev', 'eth0');
  }

  /** Removes the hosts. */
  close(): void {
    for (const holder of this.#holders) holder.stdin?.end();
  }

  async #at({ enter: [program, ...args] }: Host, ...ip: readonly string[]): Promise<void> {
    await run(program!, [...args, 'ip', ...ip]);
  }
}
