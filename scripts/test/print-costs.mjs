// Usage: print-costs.mjs FILE. Prints the test files that used the most CPU time, including their child processes.
// `test-times.mjs` writes the file.
import { readFileSync } from 'node:fs';

const maxPrinted = 20;
const lines = readFileSync(process.argv[2], 'utf8').split('\n').slice(0, -1);
const costs = lines.map((line) => JSON.parse(line)).sort((a, b) => b.cpuSeconds - a.cpuSeconds);
const seconds = (value) => `${value.toFixed(0).padStart(5)} s`;

console.log('== The most expensive test files');
for (const { file, ms, cpuSeconds } of costs.slice(0, maxPrinted)) {
  // Files that share a process are imported by a temporary file, which is named after their group.
  const name = /.*\/((?:src|test(?=\/(?:integration|install)))\/.*)/.exec(file)?.[1] ?? file.split('/').at(-1);
  console.log(`       ${seconds(ms / 1_000)} ${seconds(cpuSeconds)} of CPU time  ${name}`);
}
