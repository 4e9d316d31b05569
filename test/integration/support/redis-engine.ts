import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually, freePort, seedCount, whyNoRedis } from '#testing';
import { RespWire } from './resp-wire.ts';

const slots = 16_384;

/** The reason to skip tests with an engine. In CI, redis-server must be installed. */
export const noRedis: string | false = !process.env['DCACHE_CI'] && whyNoRedis();

/** The server that the generated tests use. Set `ENGINE_SERVER` to test another, such as Valkey. */
export const generatedTestServer: string =
  process.env['ENGINE_SERVER'] || process.env['NEW_REDIS_SERVER'] || 'redis-server';

/** Returns the seeds of a generated test. `ENGINE_SEEDS=1-200` selects a range. */
export function engineSeeds(full: number, few: number): readonly number[] {
  const [first = 1, last = first] = (process.env['ENGINE_SEEDS'] ?? `1-${seedCount(full, few)}`).split('-').map(Number);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

/** Starts the synchronization of a replica immediately, instead of waiting for other replicas that could share it. */
const sync = ['--repl-diskless-sync-delay', '0'];

interface RedisNode {
  readonly program: string;
  readonly port: number;
  readonly busPort: number;
  flags: readonly string[];
  child: ChildProcess;
  wire: RespWire;
}

/** Real Redis servers: a single one, or a cluster with one replica per primary. */
export class RedisEngine {
  readonly #folder: string;
  /** In a cluster, the primaries come first, followed by their replicas in the same order. */
  readonly nodes: readonly RedisNode[];

  private constructor(folder: string, nodes: readonly RedisNode[]) {
    this.#folder = folder;
    this.nodes = nodes;
  }

  /** `extra` contains additional flags for each server. Only the first `owners` primaries of a cluster get slots. */
  static async start(
    primaries: number,
    extra: readonly string[] = [],
    program = 'redis-server',
    owners: number = primaries,
  ): Promise<RedisEngine> {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-engine-'));
    const nodes: RedisNode[] = [];
    for (let i = 0; i < (primaries === 1 ? 1 : 2 * primaries); i++) {
      const [port, busPort] = [await freePort(), await freePort()];
      const common = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--dir', folder, ...sync, ...extra];
      const member = [
        '--cluster-enabled',
        'yes',
        '--cluster-port',
        `${busPort}`,
        '--cluster-config-file',
        `nodes-${i}`,
      ];
      const flags = primaries === 1 ? common : [...common, ...member, '--cluster-node-timeout', '2000'];
      nodes.push({ program, port, busPort, flags, ...(await launch(program, port, flags)) });
    }
    const engine = new RedisEngine(folder, nodes);
    try {
      if (primaries > 1) await engine.#join(primaries, owners);
    } catch (error) {
      engine.stop();
      throw error;
    }
    return engine;
  }

  /** Starts a killed server again. */
  async restart(at: number): Promise<void> {
    const node = this.nodes[at]!;
    node.wire.close();
    Object.assign(node, await launch(node.program, node.port, node.flags));
  }

  /** The file that `SAVE` writes. */
  get file(): string {
    return join(this.#folder, 'dump.rdb');
  }

  /** The value for `--engine`. */
  get url(): string {
    return `redis://${this.nodes.map(({ port }) => `127.0.0.1:${port}`).join()}`;
  }

  stop(): void {
    for (const { child, wire } of this.nodes) {
      wire.close();
      child.kill('SIGKILL');
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /**
   * Waits until all servers of a cluster agree about roles, slots and epochs. Until then, Redis can undo a forced failover
   * or the move of a slot, because two servers can choose the same epoch.
   */
  async settled(): Promise<void> {
    await eventually('the servers of the Redis cluster agree', async () => {
      const views = new Set(await Promise.all(this.nodes.map(viewOf)));
      if (views.size > 1) throw new Error([...views].join('\n\n'));
      return true;
    });
  }

  async #join(primaries: number, owners: number): Promise<void> {
    for (const [at, { wire }] of this.nodes.entries()) await wire.send('CLUSTER', 'SET-CONFIG-EPOCH', `${at + 1}`);
    const [first, ...others] = this.nodes as [RedisNode, ...RedisNode[]];
    for (const { port, busPort } of others)
      await first.wire.send('CLUSTER', 'MEET', '127.0.0.1', `${port}`, `${busPort}`);
    for (const [at, { wire }] of this.nodes.slice(0, owners).entries()) {
      const from = Math.floor((slots * at) / owners);
      await wire.send('CLUSTER', 'ADDSLOTSRANGE', `${from}`, `${Math.floor((slots * (at + 1)) / owners) - 1}`);
    }
    for (const [at, { wire }] of this.nodes.slice(primaries).entries()) {
      const id = (await this.nodes[at]!.wire.send('CLUSTER', 'MYID')).split('\r\n')[1]!;
      await eventually(
        'a replica has its primary',
        async () => (await wire.send('CLUSTER', 'REPLICATE', id)) === '+OK\r\n',
      );
    }
    for (const [at, { wire }] of this.nodes.entries())
      await eventually('the Redis cluster is whole', async () => {
        const info = await wire.send('CLUSTER', 'INFO');
        const replication = await wire.send('INFO', 'replication');
        const isLinked = at < primaries ? /connected_slaves:1/ : /master_link_status:up/;
        return /cluster_state:ok/.test(info) && isLinked.test(replication);
      });
    await this.settled();
  }
}

/** A line of `CLUSTER NODES` is `id address flags primary ping pong epoch link slot ...`. */
async function viewOf({ wire }: RedisNode): Promise<string> {
  const members = (await wire.send('CLUSTER', 'NODES')).match(/^\w{40} .*/gm)!.map((line) => {
    const [id, , , primary, , , epoch, , ...owned] = line.split(' ');
    return primary === '-' ? `${id} has ${owned} in epoch ${epoch}` : `${id} follows ${primary}`;
  });
  return [...members.sort(), /cluster_current_epoch:\d+/.exec(await wire.send('CLUSTER', 'INFO'))].join('\n');
}

async function launch(
  program: string,
  port: number,
  flags: readonly string[],
): Promise<Pick<RedisNode, 'child' | 'wire'>> {
  const child = spawn(program, flags, { stdio: ['ignore', 'pipe', 'ignore'] });
  // Waits until this process reports that it listens, because another program could have taken the port.
  await new Promise<void>((resolve, reject) => {
    let said = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      if (said.length < 100_000) said += text;
      if (/Ready to accept connections/.test(said)) resolve();
    });
    child.once('error', reject);
    child.once('close', () => reject(new Error(`redis-server on port ${port} ended: ${said.slice(-500)}`)));
  });
  return { child, wire: new RespWire(port) };
}
