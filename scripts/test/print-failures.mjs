// Usage: print-failures.mjs RECORD. Repeats why the first tests have failed, for readers who see only the end of a long log.
// `test-skips.mjs` writes the record.
import { readFileSync } from 'node:fs';

const maxPrinted = 5;
const lines = readFileSync(process.argv[2], 'utf8').split('\n').slice(0, -1);
const tests = lines.map((line) => JSON.parse(line));
const failed = tests.filter(({ failure }) => failure !== undefined);
if (failed.length > 0) console.log(`== Failed tests: ${failed.length}`);
for (const { file, name, failure } of failed.slice(0, maxPrinted)) console.log(`${file}: ${name}\n  ${failure}`);
