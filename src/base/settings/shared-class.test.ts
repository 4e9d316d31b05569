import assert from 'node:assert/strict';
import { test } from 'node:test';
import { shareAcrossCopies } from './shared-class.ts';

function defineError(name: string) {
  class Copy extends Error {}
  shareAcrossCopies(Copy, name);
  return Copy;
}

test('copies of a class recognize each other, and nothing else', () => {
  const [First, Second, Other] = [defineError('Test'), defineError('Test'), defineError('Other')];
  class Subclass extends First {}
  assert.ok(new First() instanceof Second && new Subclass() instanceof Second && new Subclass() instanceof Subclass);
  assert.ok(!(new First() instanceof Subclass));
  for (const value of [new Other(), new Error(), null, undefined, 'text'] as unknown[])
    assert.ok(!(value instanceof First));
});
