import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { type Bcache, importBundle } from './bundle.ts';

/** The last release. Its nodes and those of this version form one cluster during an upgrade. */
const commit = '970327fc';

const git = (...args: string[]): Buffer =>
  execFileSync('git', args, { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'ignore'] });

/** Whether the history of this repository contains the released version. A shallow clone does not have it. */
export function hasReleased(): boolean {
  try {
    git('cat-file', '-e', `${commit}^{commit}`);
    return true;
  } catch {
    return false;
  }
}

/** The last release, built from the history of this repository. */
export function releasedBcache(): Promise<Bcache> {
  return importBundle((directory) => {
    const archive = git('archive', commit, 'packages/base/src', 'packages/serf/src', 'packages/bcache/src');
    execFileSync('tar', ['-x', '-C', directory], { input: archive });
    const entryOf = (name: string): string => join(directory, 'packages', name, 'src/index.ts');
    return {
      entryPoints: [entryOf('bcache')],
      alias: {
        '@dcache/base/data-directory': join(directory, 'packages/base/src/files/data-directory.ts'),
        '@dcache/base/sync-file': join(directory, 'packages/base/src/files/sync-file.ts'),
        '@dcache/base': entryOf('base'),
        '@dcache/serf': entryOf('serf'),
      },
      nodePaths: ['node_modules'],
    };
  });
}
