import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Replica } from 'bcache';
import { build } from 'esbuild';

/** Version 0.6.0. Its nodes and those of this version form one cluster during an upgrade. */
const commit = 'c53f8faa';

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

/** The class `Replica` of the released version, built from the history of this repository. */
export async function releasedReplica(): Promise<typeof Replica> {
  const folder = mkdtempSync(join(tmpdir(), 'bcache-released-'));
  try {
    const archive = git('archive', commit, 'packages/base/src', 'packages/bcache/src');
    execFileSync('tar', ['-x', '-C', folder], { input: archive });
    const outfile = join(folder, 'replica.mjs');
    await build({
      entryPoints: [join(folder, 'packages/bcache/src/replica.ts')],
      alias: { '@dcache/base': join(folder, 'packages/base/src/index.ts') },
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      logLevel: 'error',
    });
    const released = (await import(pathToFileURL(outfile).href)) as { readonly Replica: typeof Replica };
    return released.Replica;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
