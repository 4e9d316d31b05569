import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

test('the committed interpreter was built from the sources beside it', () => {
  const folder = new URL('../../../../lua/', import.meta.url);
  const hash = createHash('sha256');
  const own = readdirSync(folder).filter((name) => /\.[ch]$/.test(name));
  for (const name of [...own.sort(), '../../../scripts/build-lua.mjs', '../../../scripts/wasm-fuel.mjs'])
    hash.update(readFileSync(new URL(name, folder)));
  const module = new WebAssembly.Module(readFileSync(new URL('lua.wasm', folder)));
  const [built] = WebAssembly.Module.customSections(module, 'sources');
  assert.equal(Buffer.from(built!).toString(), hash.digest('hex'), 'run node scripts/build-lua.mjs');
});
