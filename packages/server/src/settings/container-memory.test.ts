import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '@dcache/base';
import { FoundingBounds } from '../members/founding-bounds.js';
import { resolveOptions } from './options.js';

const mib = 1_048_576;

test('the default limit of the keys is at most a quarter of a small container, and a given one stays', (t) => {
  const limit = t.mock.method(process, 'constrainedMemory');
  for (const [container, keys] of [
    [256, 48],
    [512, 124],
    [2_048, 512],
    [2, 1],
    [8_192, 1_024],
    [0, 1_024],
    [2 ** 44, 1_024],
  ] as const) {
    limit.mock.mockImplementation(() => container * mib);
    assert.equal(resolveOptions({ resp: true }).maxBytes, keys * mib);
    assert.equal(resolveOptions({ resp: true, maxBytes: 200 * mib }).maxBytes, 200 * mib);
  }
});

test('a node warns once if the limit of its cluster exceeds its container', (t) => {
  t.mock.method(process, 'constrainedMemory', () => 256 * mib);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, text: string) => void warnings.push(text) };
  const bounds = new FoundingBounds(resolveOptions({ resp: true }), logger);
  for (const keys of [64, 1_024, 1_024]) bounds.are({ maxBytes: keys * mib, eviction: 'none' });
  assert.match(warnings.join('\n'), /^the keys may take 1024 MiB .* has 256 MiB .* maxmemory 48mb$/);
});
