import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { type Bcache, importBundle } from './bundle.ts';

/** The last release, 0.14.0. Its nodes and those of this version form one cluster during an upgrade. */
const commit = '6b2ebfd3a';
/** The oldest release whose nodes are still accepted, 0.13.0. */
const oldestCommit = '970327fc';

const git = (...args: string[]): Buffer =>
  execFileSync('git', args, { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'ignore'] });

/** Whether the history of this repository contains the releases. A shallow clone does not have them. */
export function hasReleased(): boolean {
  try {
    git('cat-file', '-e', `${oldestCommit}^{commit}`);
    return true;
  } catch {
    return false;
  }
}

/** The last release, built from the history of this repository. */
export function releasedBcache(): Promise<Bcache> {
  return importBundle((directory) => {
    const archive = git('archive', commit, 'package.json', 'src/base', 'src/serf', 'src/bcache');
    execFileSync('tar', ['-x', '-C', directory], { input: archive });
    return { entryPoints: [join(directory, 'src/bcache/index.ts')], nodePaths: ['node_modules'] };
  });
}

/** The oldest accepted release. It does not know value format 2, and writes to the store without a condition. */
export function oldestBcache(): Promise<Bcache> {
  return importBundle((directory) => {
    const archive = git('archive', oldestCommit, 'packages/base/src', 'packages/serf/src', 'packages/bcache/src');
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
