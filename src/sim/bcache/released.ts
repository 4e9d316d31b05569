import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { type Bcache, importBundle } from './bundle.ts';

/** The commits of earlier versions. Their nodes and those of this version form one cluster during an upgrade. */
const commits = { '0.10.0': 'fef6031a', '0.12.0': '0df8a862', '0.13.0': '970327fc' } as const;

const git = (...args: string[]): Buffer =>
  execFileSync('git', args, { maxBuffer: 2 ** 28, stdio: ['ignore', 'pipe', 'ignore'] });

/** Whether the history of this repository contains the released version. A shallow clone does not have it. */
export function hasReleased(): boolean {
  try {
    git('cat-file', '-e', `${commits['0.10.0']}^{commit}`);
    return true;
  } catch {
    return false;
  }
}

/** A released version, built from the history of this repository. */
export function releasedBcache(version: keyof typeof commits = '0.10.0'): Promise<Bcache> {
  return importBundle((directory) => {
    const archive = git('archive', commits[version], 'packages/base/src', 'packages/serf/src', 'packages/bcache/src');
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
