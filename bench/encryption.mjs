// The CPU time of three nodes for a replicated SET, with TLS between them and without. The clusters take turns, and the
// output has the median of the ratios. Needs redis-benchmark.
//
// --rounds 7
import { randomBytes } from 'node:crypto';
import { Bench, byRole, median, optionsOf, output, processorUs } from './cluster.mjs';

const { rounds } = optionsOf({ rounds: '7' });
const loads = [
  { clients: 1, bytes: 100, count: 2_000 },
  { clients: 50, bytes: 100, count: 20_000 },
  { clients: 50, bytes: 10_000, count: 3_000 },
];

async function costOf(nodes, { clients, bytes, count }) {
  const [leader] = await byRole(nodes);
  const cpuUs = () => nodes.reduce((sum, { child }) => sum + processorUs(child), 0);
  const startUs = cpuUs();
  await output(
    'redis-benchmark',
    ['-p', leader.rpc, '-q', '-t', 'set', '-r', 1_000, '-c', clients, '-d', bytes, '-n', count].map(String),
  );
  return (cpuUs() - startUs) / count;
}

const bench = new Bench();
try {
  const key = randomBytes(32).toString('base64');
  const plain = await bench.cluster(() => ['--resp']);
  const encrypted = await bench.cluster(() => ['--resp', '--encrypt', key]);
  for (const load of loads) {
    const ratios = [];
    // The first two rounds warm the compiler up.
    for (let round = -2; round < rounds; round++)
      ratios.push((await costOf(encrypted, load)) / (await costOf(plain, load)));
    console.log(
      `${load.clients} clients, ${load.bytes} bytes: ${median(ratios.slice(2)).toFixed(2)} times the CPU time`,
    );
  }
} finally {
  bench.end();
}
