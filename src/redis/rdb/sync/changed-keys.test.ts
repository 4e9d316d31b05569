import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { type Change, nameOf } from '#state';
import { ChangedKeys } from './changed-keys.ts';

test('each changed key is taken once, oldest first, also after none was left', () => {
  const changed = new ChangedKeys();
  const long = 'x'.repeat(20_000);
  for (let round = 0; round < 2; round++) {
    for (const key of ['a', long, 'a', 'b']) changed.add({ kind: 'set', key: utf8(key) } as Change);
    for (const key of ['a', long, 'b']) assert.equal(nameOf(changed.take()!), key);
    assert.equal(changed.take(), undefined);
  }
});
