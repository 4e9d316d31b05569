import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';

interface Manifest {
  readonly exports: Readonly<Record<string, string | { readonly types: { readonly default: string } }>>;
  readonly typesVersions: { readonly '*': Readonly<Record<string, readonly string[]>> };
}

// TypeScript 5 ignores `exports` in projects with "module": "commonjs".
test('TypeScript finds the types of each entry point without `exports`', async () => {
  const text = await readFile(new URL('../../package.json', import.meta.url), 'utf8');
  const { exports, typesVersions } = JSON.parse(text) as Manifest;
  for (const [entry, target] of Object.entries(exports))
    if (entry !== '.' && typeof target === 'object')
      assert.deepEqual(typesVersions['*'][entry.slice(2)], [target.types.default], entry);
});
