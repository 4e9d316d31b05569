import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type BuildOptions, build, type PluginBuild } from 'esbuild';
import type * as bcache from '#bcache';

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

/** This version, with pieces of its code replaced. Each piece must occur once. */
export async function bcacheWith(
  ...changes: readonly (readonly [code: string, replacement: string])[]
): Promise<Bcache> {
  const replaced: string[] = [];
  const setup = (plugin: PluginBuild): void =>
    plugin.onLoad({ filter: /src.bcache.*\.ts$/ }, ({ path }) => {
      let contents = readFileSync(path, 'utf8');
      for (const [code, replacement] of changes)
        contents = contents.replaceAll(code, () => {
          replaced.push(code);
          return replacement;
        });
      return { contents, loader: 'ts' };
    });
  const entryPoints = [fileURLToPath(import.meta.resolve('#bcache'))];
  const variant = await importBundle(() => ({ entryPoints, plugins: [{ name: 'replace', setup }] }));
  assert.deepEqual(replaced.sort(), changes.map(([code]) => code).sort());
  return variant;
}
