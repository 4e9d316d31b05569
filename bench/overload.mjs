// Measures how many calls three nodes complete while `dcache/client` sends twice as many as they can serve, without
// waiting for replies. Exits with 1 if the working tree completes less than 95% as many as the base.
//
// Options: --base FOLDER (a checkout with lib/; default: the last release), --rounds N (5), --bytes N (20000)
import { mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Bench, median, optionsOf, output } from './cluster.mjs';

const options = optionsOf({ base: '', rounds: '5', bytes: '20000', job: '' });
const durationMs = 5_000;

/** Returns the completed calls per second. Without a `rate`, 100 callers each wait for their replies. */
async function measure({ lib, address, rate, bytes }) {
  const { Client } = await import(pathToFileURL(join(lib, 'client.js')));
  const client = new Client({ address, timeoutMs: 2_000 });
  const value = Buffer.alloc(bytes);
  await client.set('first', value, { timeoutMs: 30_000 });
  const startMs = performance.now();
  const elapsedMs = () => performance.now() - startMs;
  let sent = 0;
  let completed = 0;
  const call = () => {
    // The number of keys is odd, so that each key is both read and written.
    const key = `k${sent++ % 2_001}`;
    return (sent % 2 ? client.set(key, value) : client.get(key)).then(
      () => completed++,
      () => {},
    );
  };
  const caller = async () => {
    while (elapsedMs() < durationMs) await call();
  };
  if (!rate) await Promise.all(Array.from({ length: 100 }, caller));
  while (elapsedMs() < durationMs) {
    for (const due = (rate * elapsedMs()) / 1_000; sent < due; ) call();
    await sleep(5);
  }
  return Math.round((1_000 * completed) / elapsedMs());
}

if (options.job) {
  console.log(await measure(JSON.parse(options.job)));
  process.exit();
}

// Importing the test harness sets this variable, which makes large values slower.
const { bundleReleased, released } = await import('../test/integration/support/released.ts');
delete process.env.OVERWRITE_REUSED_MEMORY;

const bench = new Bench();
try {
  const base = options.base
    ? resolve(options.base, 'lib')
    : await bundleReleased(mkdtempSync(join(bench.folder, 'version-')), released[0]);
  const sides = [];
  for (const lib of [base, fileURLToPath(new URL('../lib', import.meta.url))]) {
    // The nodes run without V8's optimizing compilers. Otherwise, the client would run out of CPU time before they do.
    const nodes = await bench.cluster(undefined, ['--max-opt=0'], { bin: join(lib, 'dcache-bin.js') });
    sides.push({ lib, address: nodes.map(({ rpc }) => `127.0.0.1:${rpc}`), bytes: Number(options.bytes) });
  }
  const run = async (side, rate) =>
    Number(
      await output(process.execPath, [fileURLToPath(import.meta.url), '--job', JSON.stringify({ ...side, rate })]),
    );
  // Both versions run concurrently, so that other load on the machine affects them equally.
  const runBoth = (rate) => Promise.all(sides.map((side) => run(side, rate)));
  await runBoth();
  let [capacity] = await runBoth();
  const ratios = [];
  while (ratios.length < Number(options.rounds)) {
    const [before, after] = await runBoth(2 * capacity);
    console.log(`of ${2 * capacity} calls a second, completed: ${before} → ${after}`);
    // If the capacity was measured too low, the round was no overload and does not count.
    if (before > 1.25 * capacity) capacity = before;
    else ratios.push(after / before);
  }
  console.log(`median ratio: ${median(ratios).toFixed(2)}`);
  process.exitCode = median(ratios) >= 0.95 ? 0 : 1;
} finally {
  bench.end();
}
