import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CopiedKeys } from './copied-keys.ts';

const name = (number: number, database = 0) => ({ database, key: Buffer.from(`key:${number}`) });

test('a key counts as changed if it is new, or has another value or time', () => {
  const copied = new CopiedKeys();
  const timeMs = 1_800_000_000_000;
  assert.equal(copied.record(name(1), -7, timeMs, 0), true);
  assert.equal(copied.record(name(1), -7, timeMs, 0), false);
  assert.equal(copied.record(name(1, 1), -7, timeMs, 0), true);
  assert.equal(copied.record(name(1), -7, timeMs + 900, 1_000), false);
  assert.equal(copied.record(name(1), -7, timeMs + 1_800, 1_000), true, 'small shifts add up');
  assert.equal(copied.record(name(1), -7, 0, 1_000), true);
  assert.equal(copied.record(name(1), 8, 0, 0), true);
  assert.deepEqual([copied.remove(name(1)), copied.remove(name(1)), copied.size], [true, false, 1]);
  assert.equal(copied.record(name(1), 8, 0, 0), true);
});

test('a pass finds the keys that it has not seen, also while the table grows', () => {
  const copied = new CopiedKeys();
  for (let number = 0; number < 100_000; number++) copied.record(name(number), number, 0, 0);
  copied.beginPass();
  for (let number = 50_000; number < 300_000; number++)
    assert.equal(copied.record(name(number), number, 0, 0), number >= 100_000);
  assert.deepEqual([copied.hasUnseen, copied.isUnseen(name(7)), copied.isUnseen(name(70_000))], [true, true, false]);
  copied.removeUnseen();
  assert.deepEqual([copied.hasUnseen, copied.has(name(7)), copied.size], [false, false, 250_000]);
});
