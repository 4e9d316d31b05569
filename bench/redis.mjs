// Redis as the reference of a benchmark, and single commands for it and for dcache.
import { once } from 'node:events';
import { connect } from 'node:net';
import { eventually, freePort } from '#testing';

/** The Redis server that every benchmark starts. */
export const redisProgram = process.env.NEW_REDIS_SERVER || 'redis-server';

/** Starts a server without snapshots, which ends with `bench`. The result has the fields of a node. */
export async function startRedis(bench, flags = []) {
  const rpc = await freePort();
  // A replica writes a file even without snapshots.
  const files = ['--save', '', '--dir', bench.folder, '--dbfilename', `${rpc}.rdb`];
  const child = bench.start(redisProgram, ['--port', String(rpc), ...files, '--bind', '127.0.0.1', ...flags]);
  await eventually('Redis answers', () => ask(rpc, ['PING']));
  return { rpc, child };
}

/** Starts a cluster of three shards. `flagsOf` returns the additional flags for the shard with an index. */
export async function startShards(bench, flagsOf) {
  const shards = [];
  const edge = (at) => Math.floor((16_384 * at) / 3);
  for (let at = 0; at < 3; at++) {
    const bus = await freePort();
    const member = ['--cluster-enabled', 'yes', '--cluster-config-file', `nodes-${at}`, '--cluster-port', `${bus}`];
    const shard = { ...(await startRedis(bench, [...member, ...flagsOf(at)])), bus };
    const cluster = (...words) => ask(shard.rpc, ['CLUSTER', ...words.map(String)]);
    await cluster('ADDSLOTSRANGE', edge(at), edge(at + 1) - 1);
    await cluster('SET-CONFIG-EPOCH', at + 1);
    if (at > 0) await cluster('MEET', '127.0.0.1', shards[0].rpc, shards[0].bus);
    shards.push(shard);
  }
  for (const { rpc } of shards)
    await eventually('the cluster forms', async () => /state:ok/.test(await ask(rpc, ['CLUSTER', 'INFO'])));
  return shards;
}

export function encoded(words) {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

export async function ask(port, words) {
  const socket = connect(port, '127.0.0.1');
  try {
    socket.write(encoded(words));
    return String((await once(socket, 'data'))[0]);
  } finally {
    socket.destroy();
  }
}
