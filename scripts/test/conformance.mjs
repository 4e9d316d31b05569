// Runs etcd's data-driven Raft scripts against the core: `npm run conformance -- DIR` runs all scripts in DIR and its
// subfolders. The default is CONFORMANCE_DIR. Prints one line per script, the differences, and a summary. Exits
// with 1 if a script fails, and with 2 if there are no scripts.
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { differenceText, runScripts } from '../../src/raft/test/conformance/run.ts';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');

const given = process.argv[2] ?? process.env.CONFORMANCE_DIR;
let folder = resolve(given ?? process.env.CONFORMANCE_DIR ?? join(root, 'conformance'));
if (existsSync(join(folder, 'etcd-raft'))) folder = join(folder, 'etcd-raft');
if (!existsSync(folder)) {
  console.error(`${folder} does not exist: give the folder of the scripts as an argument`);
  process.exit(2);
}

let failed = 0;
const results = runScripts(folder);
for (const { file, commands, mismatch } of results) {
  if (mismatch === undefined) {
    console.log(`ok   ${file} (${commands} commands)`);
    continue;
  }
  failed++;
  console.log(`FAIL ${file}:${mismatch.line} ${mismatch.command}`);
  console.log(differenceText(mismatch));
}
console.log(`${results.length - failed} passed, ${failed} failed`);
if (results.length === 0) console.error(`${folder} contains no scripts`);
process.exitCode = results.length === 0 ? 2 : failed > 0 ? 1 : 0;
