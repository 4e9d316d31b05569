// Measures the time from the start of a founder's process to its first acknowledged write, for each kind of start, in turns.
// Options: --rounds N (9), --bin PATH (another program, such as the bundle lib/dcache-bin.js)
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { freePort } from '#testing';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '9' }, bin: { type: 'string' } } });
const bench = new Bench();
const file = join(bench.folder, 'first');
const nobody = ['--join', `127.0.0.1:${await freePort()}`];
const reachable = ({ serf }) => ['--addr', `0.0.0.0:${serf}`, '--advertise', '127.0.0.1', '--insecure'];
/** The flags beside --bootstrap. The loopback is only fast if no other node runs on the machine. */
const kinds = {
  loopback: () => [],
  'loopback, --join': () => nobody,
  'all addresses, --standalone': (node) => [...reachable(node), '--standalone'],
  'all addresses, --join, --first-start-file': (node) => [...reachable(node), ...nobody, '--first-start-file', file],
  'all addresses': reachable,
  'all addresses, --join': (node) => [...reachable(node), ...nobody],
};
const times = new Map([...Object.keys(kinds), 'Node.js without a program'].map((kind) => [kind, []]));
try {
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [kind, flags] of Object.entries(kinds)) times.get(kind).push(await firstWriteMs(flags));
    const startMs = performance.now();
    await once(bench.start(process.execPath, ['-e', '']), 'exit');
    times.get('Node.js without a program').push(performance.now() - startMs);
  }
} finally {
  bench.end();
}
console.log('| start | ms, median |\n|---|---|');
for (const [kind, all] of times) console.log(`| ${kind} | ${Math.round(median(all))} |`);

async function firstWriteMs(flags) {
  writeFileSync(file, '');
  const { rpc, child } = await bench.node('founder', undefined, flags, [], values.bin);
  const startMs = performance.now();
  const write = () => fetch(`http://127.0.0.1:${rpc}/key`, { method: 'PUT', body: 'value' });
  while ((await write().catch(() => undefined))?.status !== 200) {
    if (child.exitCode !== null) throw new Error(`the node has ended with ${child.exitCode}`);
    await sleep(10);
  }
  const tookMs = performance.now() - startMs;
  child.kill('SIGKILL');
  await once(child, 'exit');
  return tookMs;
}
