// Redis as the reference of a benchmark, and single commands for it and for dcache.
import { once } from 'node:events';
import { connect } from 'node:net';
import { eventually, freePort } from '@dcache/testing';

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
