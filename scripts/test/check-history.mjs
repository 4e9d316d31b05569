// Checks recorded histories for linearizability: `npm run check-history -- FILE…`. Standard output contains only the
// verdicts, one line per file, so that it can be compared with a list of verdicts. The explanations go to standard
// error.
//
// Exit codes:
// - 0: all files were judged
// - 1: only with --exit-code: a history is not linearizable
// - 2: a file cannot be read, is not a history, or has too much concurrency to be judged
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';

import { judgeHistory, parseHistory } from '../../src/sim/checker/recorded.ts';

const options = process.argv.slice(2).filter((arg) => arg.startsWith('--'));
const files = process.argv.slice(2).filter((arg) => !arg.startsWith('--'));
const unknown = options.filter((option) => option !== '--exit-code');
if (files.length === 0 || unknown.length > 0) {
  if (unknown.length > 0) console.error(`unknown option ${unknown.join(' ')}`);
  console.error('usage: npm run check-history -- [--exit-code] FILE…');
  process.exit(2);
}

let failed = false;
let violated = false;
for (const file of files) {
  try {
    const fault = judgeHistory(parseHistory(readFileSync(file, 'utf8')));
    console.log(`${basename(file)} ${fault === undefined ? 'linearizable' : 'not-linearizable'}`);
    if (fault !== undefined) console.error(`${basename(file)}: ${fault}\n`);
    violated ||= fault !== undefined;
  } catch (error) {
    console.error(`${file}: ${error.message}`);
    failed = true;
  }
}
process.exitCode = failed ? 2 : violated && options.includes('--exit-code') ? 1 : 0;
