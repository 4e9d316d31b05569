// Repeats test files under CPU load and with pauses, and prints the failure rate of each: `npm run stress -- [options] FILE...`.
//
//   --runs N                  runs of each file (default 10)
//   --load N                  busy threads (default: one per processor)
//   --pause-every N           mean seconds between two pauses of all test processes, of about a second each (default 8; 0 for none)
//   --test-name-pattern TEXT  only these tests
//
// Exits with 1 if a run fails.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { pauseRandomly } from './pauses.mjs';

const { values, positionals: files } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: 'string', default: '10' },
    load: { type: 'string', default: String(availableParallelism()) },
    // Windows cannot pause a process group.
    'pause-every': { type: 'string', default: process.platform === 'win32' ? '0' : '8' },
    'test-name-pattern': { type: 'string', multiple: true, default: [] },
  },
});
if (
  files.length === 0 ||
  !/^[1-9]\d*$/.test(values.runs) ||
  ![values.load, values['pause-every']].every((text) => /^\d+$/.test(text))
) {
  console.error(
    'give at least one test file, and whole numbers: npm run stress -- [--runs N] [--load N] [--pause-every N] FILE...',
  );
  process.exit(2);
}
const runs = Number(values.runs);
const runner = [
  join(import.meta.dirname, '../test.mjs'),
  ...values['test-name-pattern'].map((text) => `--test-name-pattern=${text}`),
];
for (let left = Number(values.load); left > 0; left--) new Worker('for (;;);', { eval: true });

const pauseEveryMs = 1_000 * Number(values['pause-every']);
/** Sends a signal to all processes of the present run. */
let signalRun = () => {};
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => {
    signalRun('SIGTERM');
    signalRun('SIGCONT');
    process.exit(1);
  });

async function runOnce(file) {
  const detached = pauseEveryMs > 0;
  const child = spawn(process.execPath, [...runner, file], { stdio: ['ignore', 'pipe', 'inherit'], detached });
  signalRun = (signal) => {
    try {
      process.kill(detached ? -child.pid : child.pid, signal);
    } catch {
      // The run has just ended.
    }
  };
  const stopPausing = detached ? pauseRandomly(child.pid, pauseEveryMs) : () => {};
  const [chunks, [status]] = await Promise.all([child.stdout.toArray(), once(child, 'close')]);
  stopPausing();
  return { status, stdout: Buffer.concat(chunks) };
}

for (const file of files) {
  let failures = 0;
  for (let run = 1; run <= runs; run++) {
    const { status, stdout } = await runOnce(file);
    // The runner has said what is wrong with the name.
    if (status === 2) process.exit(2);
    if (status === 0) continue;
    failures++;
    process.exitCode = 1;
    const log = join(mkdtempSync(join(tmpdir(), 'dcache-stress-')), 'output.log');
    writeFileSync(log, stdout);
    console.error(`run ${run} of ${file} failed: ${log}`);
  }
  console.log(
    `${String(Math.round((100 * failures) / runs)).padStart(3)}%  ${failures} of ${runs} runs failed  ${file}`,
  );
}
process.exit();
