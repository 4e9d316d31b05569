// A program for processes.long.test.ts: three workers of node:cluster, as a process manager starts them. Each worker
// reports when it has the writes of all, with the codes of the errors that have occurred.
import cluster from 'node:cluster';
import { freePort, until } from '#testing';
import { createCache } from '../cache.ts';

const count = 3;

if (cluster.isPrimary) {
  const peer = `127.0.0.1:${await freePort()}`;
  for (let index = 0; index < count; index++) cluster.fork({ INDEX: index, PEER: peer });
  let done = 0;
  process.once('SIGTERM', () => process.exit());
  cluster.on('message', (_, text: string) => {
    console.log(text);
    if (++done === count) for (const worker of Object.values(cluster.workers ?? {})) worker?.kill();
  });
} else {
  const { INDEX: index, PEER: peer } = process.env;
  const cache = await createCache<number>({ listen: index === '0' ? peer! : '127.0.0.1:0', peers: [peer!] });
  const codes: unknown[] = [];
  cache.on('error', (error) => {
    const { code } = error as { code?: string };
    // The workers start in any order. One that is seconds ahead of the first worker rightly reports that it is alone.
    if (code !== 'join-failed') codes.push(code);
  });
  cache.set(`from ${index}`, 1);
  await until('all is here', () => cache.stats().keys === count);
  process.send!(`worker ${index} has all; errors: ${codes.join() || 'none'}`);
}
