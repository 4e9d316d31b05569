// Usage: check-skips.mjs RECORD LIST... Prints the tests that were skipped, and have run in no other step. Exits with 1 if one of them
// is neither marked `onlyInFullRun` nor in a list. `test-skips.mjs` writes the record.
import { readFileSync } from 'node:fs';
import { onlyInFullRun } from '../../src/testing/full-run.ts';

const linesOf = (path) => readFileSync(path, 'utf8').match(/^[^#\n].*/gm) ?? [];
const tests = linesOf(process.argv[2]).map((line) => JSON.parse(line));
const allowed = process.argv.slice(3).flatMap(linesOf);
const idOf = ({ file, name }) => `${file}: ${name}`;
const run = new Set(tests.filter(({ skip }) => skip === false).map(idOf));
const skipped = new Map(tests.filter((test) => !run.has(idOf(test))).map((test) => [idOf(test), test.skip]));

for (const [id, reason] of skipped) {
  if (reason === onlyInFullRun) continue;
  const isAllowed = allowed.some((start) => id.startsWith(start));
  console.log(`${isAllowed ? 'skipped' : 'NOT ALLOWED'}  ${id} (${reason})`);
  if (!isAllowed) process.exitCode = 1;
}
console.log(`${run.size} tests have run, and ${skipped.size} were skipped`);
if (process.exitCode) console.log(`Install what these tests need, or add them to ${process.argv[3]} with a reason.`);
if (run.size === 0) process.exitCode = 1;
