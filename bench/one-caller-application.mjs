// An application for `one-caller.mjs`. Its argument is the URL of Redis, or the options of an embedded node as JSON.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Redis } from 'ioredis';
import { median } from './cluster.mjs';

const [where] = process.argv.slice(2);
const node = where.startsWith('{') && (await (await import('../lib/embedded.js')).embedRedis(JSON.parse(where)));
const url = node ? node.url : where;
const writer = new Redis(url);
// A client that always has a write pending gets few reads from its own thread, so the reads have another one.
const readers = { plain: new Redis(url), accelerated: node ? node.accelerate(new Redis(url)) : undefined };

const text = 'v'.repeat(100);
const keysOf = (name) => Array.from({ length: 1_024 }, (_, at) => `${name}:${at}`);
const [values, sessions, counters] = ['value', 'session', 'count'].map(keysOf);

// A request reads a session and three values. One that writes also counts for a rate limit, and extends the session.
const web = createServer(async (request, response) => {
  const [, reader, writesEvery, number] = request.url.split('/');
  const [from, at, writes] = [readers[reader], number & 1_023, number % writesEvery === 0];
  if (writes) await writer.incr(counters[at]);
  const session = JSON.parse(await from.get(sessions[at]));
  const found = [];
  for (const offset of [0, 7, 99]) found.push(await from.get(values[(at + offset) & 1_023]));
  if (writes) await writer.expire(sessions[at], 3_600);
  response.end(JSON.stringify({ session, found }));
});
await once(web.listen(0, '127.0.0.1'), 'listening');

/** The median time of a call, in microseconds. Ten calls are timed together, so that the turns of the event loop count. */
async function timeOf(call, forMs) {
  const times = [];
  for (let count = 0, endMs = performance.now() + forMs; performance.now() < endMs; ) {
    const startMs = performance.now();
    for (let left = 10; left > 0; left--) await call(values[count++ & 1_023]);
    times.push(100 * (performance.now() - startMs));
  }
  return median(times);
}

const orders = {
  fill: () =>
    Promise.all(
      values.flatMap((key, at) => [writer.set(key, text), writer.setex(sessions[at], 3_600, JSON.stringify({ text }))]),
    ),
  get: (reader, forMs) => timeOf((key) => readers[reader].get(key), forMs),
  set: (_, forMs) => timeOf((key) => writer.set(key, text), forMs),
  role: async () => (await node.status()).role,
};
process.on('message', async ([order, ...rest]) => process.send((await orders[order](...rest)) ?? null));
process.on('disconnect', () => process.exit());
process.send(web.address().port);
