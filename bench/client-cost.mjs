// Measures what the client costs an application, beside ioredis on the same server: the CPU time of a call, and the peak
// memory for large values. For small values, the clients take turns in one process.
//
// Options: --rounds N (9), --other FOLDER (another checkout with lib/, whose client is measured as well)
import { resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Bench, median, output } from './cluster.mjs';

const { values: options } = parseArgs({
  options: { rounds: { type: 'string', default: '9' }, other: { type: 'string' }, job: { type: 'string' } },
});
const rows = [
  { bytes: 100, callers: 50, count: 4_000 },
  { bytes: 100, callers: 1, count: 1_500 },
  { bytes: 1_000_000, callers: 1, count: 20 },
  { bytes: 30_000_000, callers: 1, count: 1 },
];

async function connect(name, port) {
  if (name === 'ioredis') {
    const redis = new (await import('ioredis')).Redis(port, '127.0.0.1');
    return { set: (key, value) => redis.set(key, value), get: (key) => redis.getBuffer(key) };
  }
  const { Client } = await import(pathToFileURL(resolve(name, 'lib/client.js')));
  return new Client({ address: `127.0.0.1:${port}`, timeoutMs: 60_000, attemptTimeoutMs: 60_000 });
}

/** Returns the microseconds of a call for each client, and the peak memory of the process. */
async function measure({ names, port, call, bytes, callers, count, rounds }) {
  const clients = await Promise.all(names.map((name) => connect(name, port)));
  const value = Buffer.alloc(bytes, 'v');
  const run = async (client) => {
    if (call === 'set') await client.set('key', value);
    else if ((await client.get('key')).length !== bytes) throw new Error('a wrong value');
  };
  const times = clients.map(() => []);
  for (let round = 0; round < rounds; round++)
    for (const [at, client] of clients.entries()) {
      const before = process.cpuUsage();
      let sent = 0;
      const caller = async () => {
        while (sent++ < count) await run(client);
      };
      await Promise.all(Array.from({ length: callers }, caller));
      const { user, system } = process.cpuUsage(before);
      // V8 optimizes during the first rounds.
      if (round >= rounds >> 1) times[at].push((user + system) / count);
    }
  return { us: times.map(median), peakMb: process.resourceUsage().maxRSS / 1_024 };
}

async function inProcess(job) {
  return JSON.parse(await output(process.execPath, [fileURLToPath(import.meta.url), '--job', JSON.stringify(job)]));
}

if (options.job) {
  console.log(JSON.stringify(await measure(JSON.parse(options.job))));
  process.exit();
}

const bench = new Bench();
try {
  const [{ rpc: port }] = await bench.cluster(() => ['--resp'], [], { count: 1 });
  const names = [fileURLToPath(new URL('..', import.meta.url)), 'ioredis', ...(options.other ? [options.other] : [])];
  console.log(`| call | bytes | callers | Client | ${names.slice(1).join(' | ')} |`);
  for (const row of rows)
    for (const call of ['set', 'get']) {
      const job = { ...row, port, call, rounds: Number(options.rounds) };
      const cells = [];
      // The garbage of large values would be collected in the turn of another client.
      if (row.bytes < 1_000_000)
        cells.push(...(await inProcess({ ...job, names })).us.map((us) => `${us.toFixed(1)} µs`));
      else
        for (const name of names) {
          const { us, peakMb } = await inProcess({ ...job, names: [name] });
          cells.push(`${(us[0] / 1_000).toFixed(1)} ms, ${peakMb.toFixed(0)} MB`);
        }
      console.log(`| ${call} | ${row.bytes} | ${row.callers} | ${cells.join(' | ')} |`);
    }
} finally {
  bench.end();
}
