// The reference: a Redis primary with two replicas, and a Sentinel on each of the three hosts.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { redisProgram } from '../redis.mjs';

/** Sentinel's default is 30 s, which would be longer than the fault. */
const downAfterMs = 1_000;

/** Starts the servers, and returns the primary's node. Each node's `start` runs a program on its host. */
export async function startRedis(bench, nodes) {
  const [primary] = nodes;
  for (const node of nodes) {
    const common = ['protected-mode no', `dir ${node.folder}`];
    const start = (name, lines, ...flags) => {
      const file = join(bench.folder, `${name}-${node.address}.conf`);
      writeFileSync(file, `${[...common, ...lines].join('\n')}\n`);
      node.start(redisProgram, file, ...flags);
    };
    const replicaOf = node === primary ? [] : [`replicaof ${primary.address} 6379`];
    start('redis', ['appendonly yes', 'appendfsync always', 'repl-diskless-sync-delay 0', ...replicaOf]);
    const watching = [`monitor cache ${primary.address} 6379 2`, `down-after-milliseconds cache ${downAfterMs}`];
    start('sentinel', ['port 26379', ...watching.map((line) => `sentinel ${line}`)], '--sentinel');
  }
  for (const { address } of nodes) {
    const sentinel = new Redis(26379, address).on('error', () => {});
    const isComplete = async () => /slaves=2,sentinels=3/.test(await sentinel.info('sentinel'));
    await eventually('the Sentinel knows all servers', isComplete, 60_000);
    sentinel.disconnect();
  }
  return primary;
}
