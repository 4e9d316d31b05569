import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as bcache from 'bcache';
import { type BuildOptions, build } from 'esbuild';

export type Bcache = typeof bcache;

/** Builds and imports a variant of bcache. `prepare` gets a temporary directory. */
export async function importBundle(prepare: (directory: string) => BuildOptions): Promise<Bcache> {
  const directory = mkdtempSync(join(tmpdir(), 'bcache-variant-'));
  try {
    const outfile = join(directory, 'bcache.cjs');
    await build({ ...prepare(directory), outfile, bundle: true, platform: 'node', logLevel: 'error' });
    return ((await import(pathToFileURL(outfile).href)) as { readonly default: Bcache }).default;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
