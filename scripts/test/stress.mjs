// Repeats test files under CPU load, and prints the failure rate of each: `npm run stress -- [options] FILE...`.
//
//   --runs N                  runs of each file (default 10)
//   --load N                  busy threads (default: one per processor)
//   --test-name-pattern TEXT  only these tests
//
// Exits with 1 if a run fails.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';

const { values, positionals: files } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: 'string', default: '10' },
    load: { type: 'string', default: String(availableParallelism()) },
    'test-name-pattern': { type: 'string', multiple: true, default: [] },
  },
});
if (files.length === 0 || !/^[1-9]\d*$/.test(values.runs) || !/^\d+$/.test(values.load)) {
  console.error('give at least one test file, and whole numbers: npm run stress -- [--runs N] [--load N] FILE...');
  process.exit(2);
}
const runs = Number(values.runs);
const runner = [
  join(import.meta.dirname, '../test.mjs'),
  ...values['test-name-pattern'].map((text) => `--test-name-pattern=${text}`),
];
for (let left = Number(values.load); left > 0; left--) new Worker('for (;;);', { eval: true });

for (const file of files) {
  let failures = 0;
  for (let run = 1; run <= runs; run++) {
    const { status, stdout } = spawnSync(process.execPath, [...runner, file], {
      stdio: ['ignore', 'pipe', 'inherit'],
      maxBuffer: 2 ** 28,
    });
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
