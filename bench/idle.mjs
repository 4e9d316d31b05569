// Measures the processor time of idle nodes, beside those of the last release in the same run. Needs Linux.
// Options: --nodes LIST (1,3), --settle SECONDS before the first window (20), --windows N (9) of --seconds S (10),
// --durable (logs on disk), --also PATH (one more bin/dcache.js to measure; can be repeated)
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { buildReleased, released } from '../test/integration/support/released.ts';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1,3' },
    settle: { type: 'string', default: '20' },
    windows: { type: 'string', default: '9' },
    seconds: { type: 'string', default: '10' },
    durable: { type: 'boolean', default: false },
    also: { type: 'string', multiple: true, default: [] },
  },
});
const seconds = Number(values.seconds);

const bench = new Bench();
try {
  const programs = [
    { name: released[0].slice(0, 8), bin: (await buildReleased(bench.folder)).server },
    { name: 'this version', bin: undefined },
    ...values.also.map((bin) => ({ name: bin, bin })),
  ];
  const groups = [];
  for (const count of values.nodes.split(',').map(Number))
    for (const { name, bin } of programs) {
      const flags = ({ rpc }) =>
        values.durable ? ['--in-memory=false', '--data-dir', join(bench.folder, String(rpc))] : [];
      groups.push({ name, count, nodes: await bench.cluster(flags, [], { count, bin }), windows: [] });
    }
  await sleep(1_000 * Number(values.settle));
  for (let window = 0; window < Number(values.windows); window++) {
    const before = groups.map(({ nodes }) => usageOf(nodes));
    await sleep(1_000 * seconds);
    for (const [at, { nodes, windows }] of groups.entries()) {
      const after = usageOf(nodes);
      const perSecond = (key) => (after[key] - before[at][key]) / seconds / nodes.length;
      windows.push({ ms: perSecond('ms'), wakeUps: perSecond('wakeUps') });
    }
  }
  console.log('| nodes | version | ms a second for one node | wake-ups a second | ratio: median | ratio: total |');
  console.log('|---|---|---|---|---|---|');
  for (const { name, count, windows } of groups) {
    const reference = groups.find((group) => group.count === count).windows;
    const total = (all) => all.reduce((sum, { ms }) => sum + ms, 0);
    const figures = [
      median(windows.map(({ ms }) => ms)).toFixed(2),
      median(windows.map(({ wakeUps }) => wakeUps)).toFixed(0),
      median(windows.map(({ ms }, at) => ms / reference[at].ms)).toFixed(2),
      (total(windows) / total(reference)).toFixed(2),
    ];
    console.log(`| ${[count, name, ...figures].join(' | ')} |`);
  }
} finally {
  bench.end();
}

/** The processor time of all threads of these nodes, and how often a thread was scheduled. */
function usageOf(nodes) {
  const usage = { ms: 0, wakeUps: 0 };
  for (const { child } of nodes)
    for (const thread of readdirSync(`/proc/${child.pid}/task`)) {
      const [ns, , slices] = readFileSync(`/proc/${child.pid}/task/${thread}/schedstat`, 'utf8').split(' ').map(Number);
      usage.ms += ns / 1e6;
      usage.wakeUps += slices;
    }
  return usage;
}
