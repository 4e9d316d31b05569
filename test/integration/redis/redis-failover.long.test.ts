/**
 * Redis clients that know Sentinel or Redis Cluster find another node when theirs is killed, without settings of their own
 * for dcache.
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { createInterface } from 'node:readline';
import { after, before, describe, type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Cluster as IoCluster, Redis } from 'ioredis';
import { createCluster, createSentinel } from 'redis';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, type Node } from '../support/harness.ts';

/** A client during the failover. */
interface Visitor {
  increment(): Promise<number>;
  end(): void;
}

const hostsOf = (nodes: readonly Node[]) => nodes.map(({ rpcPort }) => ({ host: '127.0.0.1', port: rpcPort }));

const clients: Readonly<Record<string, (nodes: readonly Node[]) => Promise<Visitor>>> = {
  'ioredis with Sentinel': async (nodes) => {
    const client = new Redis({ sentinels: hostsOf(nodes), name: 'cache', sentinelRetryStrategy: () => 50 });
    client.on('error', () => {});
    return { increment: () => client.incr('ioredis-sentinel'), end: () => client.disconnect() };
  },
  'ioredis with Cluster': async (nodes) => {
    const client = new IoCluster(hostsOf(nodes), { scaleReads: 'all', clusterRetryStrategy: () => 50 });
    client.on('error', () => {});
    return { increment: () => client.incr('ioredis-cluster'), end: () => client.disconnect() };
  },
  'node-redis with Sentinel': async (nodes) => {
    const client = createSentinel({ name: 'cache', sentinelRootNodes: hostsOf(nodes) });
    client.on('error', () => {});
    await client.connect();
    return { increment: () => client.incr('node-redis-sentinel'), end: () => client.destroy() };
  },
  'node-redis with Cluster': async (nodes) => {
    // Without this option, it tries the dead node for five seconds before it asks another one.
    const rootNodes = hostsOf(nodes).map((socket) => ({ socket }));
    const client = createCluster({ rootNodes, topologyRefreshOnReconnectionAttemptStrategy: 100 });
    client.on('error', () => {});
    await client.connect();
    return { increment: () => client.incr('node-redis-cluster'), end: () => client.destroy() };
  },
};

const programs = fileURLToPath(new URL('../../programs/', import.meta.url));
const isInCi = process.env['DCACHE_CI'] !== undefined;
const python = ['/usr/bin/python3', 'redis-failover.py', '-c', 'import redis'] as const;
const ruby = ['ruby', 'redis-failover.rb', '-e', 'require "redis"'] as const;
const php = ['php', 'redis-failover.php', '-r', "require '/usr/share/php/Predis/autoload.php';"] as const;

describe('when the node of a client is killed, it goes on with another', () => {
  let cluster: Cluster;

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
  });

  after(() => cluster.destroy());

  /** Kills the leader while a client counts, and starts it again. Reports the pause of the client. */
  async function failOver(context: TestContext, counts: readonly number[]): Promise<void> {
    await eventually('it counts', () => counts.length > 3);
    const leader = await cluster.leader();
    const killedMs = performance.now();
    await leader.kill();
    // Some answers may be under way.
    const before = counts.length + 4;
    await eventually('it counts on', () => counts.length > before);
    context.diagnostic(`it went on after ${Math.round(performance.now() - killedMs)} ms`);
    assert.equal(new Set(counts).size, counts.length, 'no acknowledged increment was lost');
    leader.start('--join', cluster.nodes.find((node) => node !== leader)!.serfAddress);
  }

  for (const [name, connect] of Object.entries(clients))
    test(name, async (context) => {
      await cluster.formed(3);
      const client = await connect(cluster.nodes);
      const counts: number[] = [];
      let isOver = false;
      const work = async (): Promise<void> => {
        while (!isOver)
          await client.increment().then(
            (count) => counts.push(count),
            () => setTimeout(10),
          );
      };
      for (let at = 0; at < 4; at++) void work();
      try {
        await failOver(context, counts);
      } finally {
        isOver = true;
        client.end();
      }
    });

  // redis-py 4.3 cannot reconnect to any Redis Cluster, because it tries to copy a lock.
  for (const [[command, program, ...probe], how] of [
    [python, 'sentinel'],
    [ruby, 'sentinel'],
    [ruby, 'cluster'],
    [php, 'sentinel'],
    [php, 'cluster'],
  ] as const)
    test(`${program} with ${how}`, {
      skip:
        onlyInFullRun ||
        (!isInCi && spawnSync(command, probe).status !== 0 && `${command} or its Redis client is missing`),
    }, async (context) => {
      await cluster.formed(3);
      const ports = cluster.nodes.map(({ rpcPort }) => String(rpcPort));
      const child = spawn(command, [programs + program, how, ...ports], { stdio: ['ignore', 'pipe', 'inherit'] });
      const counts: number[] = [];
      createInterface(child.stdout).on('line', (line) => /^\d+$/.test(line) && counts.push(Number(line)));
      try {
        await failOver(context, counts);
      } finally {
        child.kill('SIGKILL');
      }
    });
});
