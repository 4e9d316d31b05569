import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '#base';
import { type EmbeddedRedis, embedRedis } from '#embedded';
import { noThreads } from '#testing';
import { Cluster, Node } from '../integration/support/harness.ts';
import { noRedis, RedisEngine } from '../integration/support/redis-engine.ts';

export const allPlaces = ['leader', 'follower', 'threads', 'embedded', 'accelerate'] as const;
export type Place = (typeof allPlaces)[number];
/** Those that this Node.js can run. */
export const places: readonly Place[] = allPlaces.filter((place) => place !== 'threads' || !noThreads);

/** Where the clients of a case connect. */
export interface Target {
  readonly port: number;
  /** Another node of the cluster, or the same one. */
  readonly otherPort: number;
  readonly accelerate?: EmbeddedRedis['accelerate'];
  /** Rejects if the nodes have different data. */
  readonly converged?: () => Promise<unknown>;
}

/** The log is short, so that the memory of its entries is used again soon. */
/** With the key, the nodes of a cluster use TLS. */
const flags = [
  `--encrypt=${Buffer.alloc(32, 1).toString('base64')}`,
  '--resp',
  '--request-timeout',
  '10m',
  '--trailing-entries',
  '100',
];

/** Starts each server when a case first needs it. */
export class Servers {
  readonly #program: string | undefined;
  readonly #stops: (() => unknown)[] = [];
  #cluster: Cluster | undefined;
  #withThreads: Cluster | undefined;
  #embedded: EmbeddedRedis | undefined;

  /** `program` is the file of the command `dcache`. */
  constructor(program: string | undefined) {
    this.#program = program;
  }

  async targetOf(place: Place): Promise<Target> {
    if (place === 'embedded' || place === 'accelerate') {
      this.#embedded ??= await this.#embed();
      const [redis, { port }] = [this.#embedded, this.#embedded];
      return { port, otherPort: port, ...(place === 'accelerate' && { accelerate: (one) => redis.accelerate(one) }) };
    }
    if (place === 'threads') this.#withThreads ??= await this.#start(2, ['--io-threads=2', '--io-threads-mode=always']);
    else this.#cluster ??= await this.#start(3, []);
    const cluster = place === 'threads' ? this.#withThreads! : this.#cluster!;
    const nodes = [await cluster.leader(), ...(await cluster.followers())];
    const [leader, follower, otherPort] = [nodes[0]!.rpcPort, nodes[1]?.rpcPort, nodes.at(-1)!.rpcPort];
    return { port: place === 'follower' ? follower! : leader, otherPort, converged: () => cluster.converged() };
  }

  /** Returns the port of a new Redis, or of a solo node without a pool. */
  async startReference(isSolo: boolean = Boolean(noRedis)): Promise<number> {
    if (isSolo) {
      const child = fork(new URL('./unpooled-node.ts', import.meta.url), { execArgv: [] });
      this.#stops.push(() => child.kill('SIGKILL'));
      return (await once(child, 'message'))[0];
    }
    const redis = await RedisEngine.start(1);
    this.#stops.push(() => redis.stop());
    return redis.nodes[0]!.port;
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) await stop();
  }

  async #start(count: number, more: readonly string[]): Promise<Cluster> {
    const cluster = new Cluster([]);
    this.#stops.push(() => cluster.destroy());
    for (let at = 0; at < count; at++) {
      const node = await Node.create(`node${at + 1}`, [...flags, ...more]);
      node.bin = this.#program ?? node.bin;
      cluster.nodes.push(node.start(at === 0 ? '--bootstrap' : `--join=${cluster.nodes[0]!.serfAddress}`));
    }
    await cluster.formed(count);
    return cluster;
  }

  async #embed(): Promise<EmbeddedRedis> {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-crossing-'));
    this.#stops.push(() => rmSync(folder, { recursive: true }));
    const redis = await embedRedis({ dataDir: folder, requirePassword: false, logger: silentLogger, drainMs: 0 });
    this.#stops.push(() => redis.stop());
    return redis;
  }
}
