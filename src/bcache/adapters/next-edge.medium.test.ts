import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

test('the edge runtime gets handlers that import nothing', async () => {
  const args = [
    '--conditions=edge-light',
    '--input-type=module',
    '-e',
    "console.log(import.meta.resolve('dcache/bcache/next'))",
  ];
  const url = execFileSync(process.execPath, args, { encoding: 'utf8' }).trim();
  assert.doesNotMatch(readFileSync(new URL(url), 'utf8'), /^(import|export .* from) /m);
  const edge = await import(url);
  assert.deepEqual(Object.keys(edge), Object.keys(await import('./next.ts')));
  assert.equal(await new (edge.nextIsrCacheHandler({}))().get('key'), null);
});
