// Bugs below the simulated disk. Only the test that observes the real system calls can find them.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const syncBugs = [
  {
    name: 'never-syncs-a-file',
    story: 'snapshots, new segments and deferred frames stay in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [['await this.#handle.datasync();', ';']],
  },
  {
    name: 'never-syncs-a-frame',
    story: 'a write is acknowledged when it is in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [['#writeChecked(bytes, position, true)', '#writeChecked(bytes, position, false)']],
  },
  {
    name: 'never-syncs-a-directory',
    story: 'the names of new files stay in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [['directory.sync()', 'Promise.resolve()']],
  },
];

const test = fileURLToPath(new URL('../../packages/raft/dist/disk/real-sync.long.test.js', import.meta.url));

/** Returns a finding if an assertion of the test fails with the bug, and the test passes without it. */
export function huntWithTrace(bug) {
  const run = (env) => spawnSync(process.execPath, [test], { env: { ...process.env, ...env }, encoding: 'utf8' });
  const { stdout } = run({ ZOO_BUG: bug.name, NODE_OPTIONS: `--import=${new URL('plant.mjs', import.meta.url)}` });
  if (!stdout.includes('ERR_ASSERTION') || run({}).status !== 0) return undefined;
  return { seed: 1, check: 'system calls', message: 'the log reports data as durable that the kernel has not synced' };
}
