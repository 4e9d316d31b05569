import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, noBytes, utf8 } from '#base';
import { Digest } from './digest.ts';

function digestOf(type: CollectionType, ...members: string[]): Digest {
  const digest = new Digest(0);
  for (const member of members) digest.addItem(type, { member: utf8(member), value: noBytes, score: 0 });
  return digest;
}

test('digests are equal only if the values have the same type and items', () => {
  const set = digestOf(CollectionType.set, 'a', 'b');
  assert.equal(set.equals(digestOf(CollectionType.set, 'b', 'a')), true);
  assert.equal(set.equals(digestOf(CollectionType.set, 'a', 'c')), false);
  assert.equal(set.equals(digestOf(CollectionType.set, 'a')), false);
  assert.equal(set.equals(digestOf(CollectionType.sortedSet, 'a', 'b')), false);
});
