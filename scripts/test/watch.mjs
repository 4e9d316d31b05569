// Builds and tests again after each change of a source file: `npm run test:watch -- bcache fast`. It takes the arguments of `npm test`.
// The watch modes of the compiler and the test runner do not wait for each other, so tests would run on a half-written build.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, watch } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const root = join(import.meta.dirname, '../..');
const sources = [
  ...readdirSync(join(root, 'packages')).flatMap((name) => [`packages/${name}/src`, `packages/${name}/test`]),
  'test/integration',
  'test/install',
].map((path) => join(root, path));

/** The recursive mode of `watch` loses a file that an editor replaces, so each directory has its own watcher. */
function directoriesOf(path) {
  const entries = readdirSync(path, { withFileTypes: true }).filter((one) => one.isDirectory() && one.name !== 'dist');
  return [path, ...entries.flatMap(({ name }) => directoriesOf(join(path, name)))];
}

function nextChange() {
  return new Promise((resolve) => {
    const onChange = (_, file) => {
      if (!file?.endsWith('.ts')) return;
      for (const watcher of watchers) watcher.close();
      resolve();
    };
    const watchers = sources
      .filter(existsSync)
      .flatMap(directoriesOf)
      .map((path) => watch(path, onChange));
  });
}

async function succeeds(...args) {
  const [code] = await once(spawn(process.execPath, args, { cwd: root, stdio: 'inherit' }), 'close');
  return code === 0;
}

for (;;) {
  const changed = nextChange();
  // The steps of `npm run build`.
  if ((await succeeds('node_modules/typescript/bin/tsc', '-b')) && (await succeeds('src/lua/build/main.ts')))
    await succeeds('scripts/test.mjs', ...process.argv.slice(2));
  console.log('\nWaiting for changes. Press Ctrl+C to exit.');
  await changed;
  // An editor may save several files.
  await sleep(100);
}
