import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

const lib = fileURLToPath(new URL('../../lib', import.meta.url));
const load = (name: string) => createRequire(import.meta.url)(join(lib, name));

test('no CommonJS adapter has its own copy of a class of bcache, which would break instanceof', () => {
  const definition = new RegExp(`\\b(${Object.keys(load('bcache.cjs')).join('|')})\\d* = class\\b`, 'g');
  const classesIn = (name: string) => readFileSync(join(lib, name), 'utf8').match(definition);
  assert.ok(classesIn('bcache.cjs')?.includes('Namespace = class'));
  for (const name of readdirSync(lib).filter((file) => /^bcache-.*\.cjs$/.test(file)))
    assert.equal(
      classesIn(name),
      null,
      `${name} has ${classesIn(name)}: update publicClasses in scripts/build/bundle.mjs`,
    );
});

test('a CommonJS adapter rejects an invalid argument with the ArgumentError of bcache', () => {
  const { KeyvBcache } = load('bcache-keyv.cjs');
  assert.throws(() => new KeyvBcache(42), load('bcache.cjs').ArgumentError);
});
