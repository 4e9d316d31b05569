// What I/O threads cost or give in a cluster of three nodes, beside a cluster without them in the same run. All nodes and the load
// share the cores of this machine, so the processor time of the nodes for each request counts. Needs Linux and Node.js 23.1 or
// later. Options: --threads 1,2 --modes auto,always --rounds N (31), --seconds S (0.15), --only POST
// Many short rounds even out the noise of a machine. `--threads 0` shows how much is left. In the mode `auto`, threads only come into
// use in rounds of five seconds or more.
import { parseArgs } from 'node:util';
import { Bench, median } from './cluster.mjs';
import { answerOf, http, sendAgain } from './requests.mjs';
import { cpuOf } from './threads-time.mjs';

const { values } = parseArgs({
  options: {
    threads: { type: 'string', default: '1,2' },
    modes: { type: 'string', default: 'auto,always' },
    rounds: { type: 'string', default: '31' },
    seconds: { type: 'string', default: '0.15' },
    only: { type: 'string', default: '' },
  },
});
const others = values.modes.split(',').flatMap((mode) => values.threads.split(',').map((count) => ({ mode, count })));
const [rounds, seconds] = [values.rounds, values.seconds].map(Number);
const value = 'x'.repeat(100);

const operations = [
  { name: 'HTTP GET, local', of: (key) => http(`GET /${key}?consistency=local`) },
  { name: 'HTTP GET, linearizable', of: (key) => http(`GET /${key}`) },
  { name: 'HTTP POST', of: (key) => http(`POST /${key}`, value) },
];
const loads = [64, 4].flatMap((connections) => operations.map((operation) => ({ ...operation, connections })));

const bench = new Bench();
try {
  const clusters = [];
  for (const { mode, count } of [{ mode: 'auto', count: '0' }, ...others])
    clusters.push(await bench.cluster(() => ['--io-threads', count, '--io-threads-mode', mode]));
  for (const nodes of clusters) for (let i = 0; i < 64; i++) await answerOf(nodes[0].rpc, http(`POST /key${i}`, value));
  // Before that, the compiler of Node.js takes more time than the requests.
  for (const nodes of clusters)
    await Promise.all(operations.map((load) => measure(nodes, { ...load, connections: 12 }, 6)));
  console.log(`Three nodes. µs: their processor time for each request, without I/O threads. Then the speed with threads relative to
that: by processor time, and (by requests a second). Medians of ${rounds} interleaved rounds. The columns name --io-threads and its mode.\n`);
  row('', 'connections', 'µs', ...others.map(({ mode, count }) => `${count}, ${mode}`));
  for (const load of loads.filter(({ name }) => name.includes(values.only))) {
    const results = [];
    for (let round = 0; round < rounds; round++) {
      const measured = [];
      for (const nodes of clusters) measured.push(await measure(nodes, load, seconds));
      results.push(measured);
    }
    const ratios = others.map((_, i) => {
      const time = median(results.map((measured) => measured[0].us / measured[i + 1].us));
      const rate = median(results.map((measured) => measured[i + 1].rate / measured[0].rate));
      return `${time.toFixed(2)} (${rate.toFixed(2)})`;
    });
    row(load.name, load.connections, median(results.map(([first]) => first.us)).toFixed(1), ...ratios);
  }
} finally {
  bench.end();
}

/** The processor time of all nodes for each request in µs, and the requests a second. Each node has a third of the connections. */
async function measure(nodes, { connections, of }, seconds) {
  let done = 0;
  const onDone = () => done++;
  const opened = Array.from({ length: connections }, (_, i) => sendAgain(nodes[i % 3].rpc, of(`key${i}`), onDone));
  const stops = await Promise.all(opened);
  await new Promise((resolve) => setTimeout(resolve, 50));
  const cpuUs = () => nodes.reduce((sum, { child }) => sum + cpuOf(child).all, 0);
  const [before, cpu, startMs] = [done, cpuUs(), performance.now()];
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const [count, cpuAfter, ms] = [done - before, cpuUs(), performance.now() - startMs];
  for (const stop of stops) stop();
  return { us: (cpuAfter - cpu) / count, rate: (count / ms) * 1_000 };
}

function row(name, ...cells) {
  console.log(name.padEnd(24) + cells.map((cell) => String(cell).padStart(14)).join(''));
}
