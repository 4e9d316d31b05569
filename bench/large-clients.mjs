// Thirty clients write and read values of 8 MiB on three nodes, ten with each protocol. Prints the requests, the errors and the
// elections, and fails if there is an error or an election. Options: --clients 30   --seconds 20   --bytes 8388608   --disk
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Client } from '@dcache/client';
import { Redis } from 'ioredis';
import { Bench, median } from './cluster.mjs';

const text = (fallback) => ({ type: 'string', default: fallback });
const { values } = parseArgs({
  options: { clients: text('30'), seconds: text('20'), bytes: text('8388608'), disk: { type: 'boolean' } },
});
const [clients, seconds, bytes] = [values.clients, values.seconds, values.bytes].map(Number);
const noise = randomBytes(bytes + 1_000);

const protocols = {
  Redis(port) {
    const redis = new Redis(port);
    return {
      set: (key, value) => redis.set(key, value),
      get: (key) => redis.getBuffer(key),
      close: () => redis.disconnect(),
    };
  },
  HTTP(port) {
    const ask = async (key, options) => {
      const response = await fetch(`http://127.0.0.1:${port}/${key}`, options);
      if (!response.ok) throw new Error(await response.text());
      return new Uint8Array(await response.arrayBuffer());
    };
    return { set: (key, body) => ask(key, { method: 'PUT', body }), get: ask, close() {} };
  },
  gRPC: (port) => new Client({ address: `127.0.0.1:${port}`, timeoutMs: 30_000 }),
};

const bench = new Bench();
try {
  const onDisk = ({ name }) => (values.disk ? ['--in-memory=false', '--data-dir', join(bench.folder, name)] : []);
  const nodes = await bench.cluster((node) => ['--resp', ...onDisk(node)]);
  const term = async () =>
    Math.max(
      ...(await Promise.all(
        nodes.map(async ({ rpc }) => (await (await fetch(`http://127.0.0.1:${rpc}/-/status`)).json()).term),
      )),
    );
  const firstTerm = await term();
  const endMs = performance.now() + seconds * 1_000;
  const times = [];
  const errors = new Map();
  const run = async (at) => {
    const [name, open] = Object.entries(protocols)[at % 3];
    const client = open(nodes[Math.floor(at / 3) % 3].rpc);
    for (let round = 0; performance.now() < endMs; round++) {
      const value = noise.subarray((at + 31 * round) % 1_000).subarray(0, bytes);
      const startMs = performance.now();
      try {
        await client.set(`key${at}`, value);
        if (!value.equals(await client.get(`key${at}`))) throw new Error('another value');
        times.push(performance.now() - startMs);
      } catch (error) {
        const kind = `${name}: ${error.message.replaceAll(/\d+/g, 'N')}`;
        errors.set(kind, (errors.get(kind) ?? 0) + 1);
      }
    }
    await client.close();
  };
  await Promise.all(Array.from({ length: clients }, (_, at) => run(at)));
  const elections = (await term()) - firstTerm;
  console.log(`${times.length} writes, each with a read, in a median of ${median(times)?.toFixed(0)} ms`);
  console.log(`${elections} elections, ${[...errors.values()].reduce((sum, count) => sum + count, 0)} errors`);
  for (const [kind, count] of errors) console.log(`  ${count} x ${kind}`);
  if (elections > 0 || errors.size > 0) process.exitCode = 1;
} finally {
  bench.end();
}
