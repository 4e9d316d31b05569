import assert from 'node:assert/strict';
import { test } from 'node:test';
import { slotOf } from '#redis';
import { companionKey, digestOf, isCompanionKey, revisionFromDigest, revisionOf } from './names.ts';

test('additional data of a key is in the same shard of the engine', () => {
  const text = (key: string): string => {
    const name = companionKey('type', Buffer.from(key));
    assert.equal(slotOf(name), slotOf(Buffer.from(key)), key);
    return Buffer.from(name).toString();
  };
  for (const [key, name] of [
    ['a', 'dcache:type:{a}'],
    ['{user}.name', 'dcache:type:{user}.name'],
    ['x{}y', 'dcache:type+:{47382}x{}y'],
    ['a}b', 'dcache:type+:{20658}a}b'],
    ['a{b', 'dcache:type:{a{b}'],
  ] as const)
    assert.equal(text(key), name, key);
});

test('a revision and the beginning of a digest are the same number', () => {
  const revision = revisionOf(Buffer.from('hello'));
  assert.equal(digestOf(revision), 'aaf4c61ddcc5');
  assert.equal(revisionFromDigest('aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d'), revision);
  assert.equal(revisionFromDigest(''), 0);
});

test("a client's key is not mistaken for a companion key because of its prefix", () => {
  for (const kind of ['type', 'once:12.4503599627370497', 'once:00ff'])
    for (const key of ['a', 'x\n{user}.name', 'x{}y', 'a}b', 'a{b'])
      assert.equal(isCompanionKey(companionKey(kind, Buffer.from(key))), true, `${kind} ${key}`);
  for (const key of ['dcache:type:user', 'dcache:type:{}', 'dcache:once:1', 'dcache:once:mail:{7}', 'type:{a}'])
    assert.equal(isCompanionKey(Buffer.from(key)), false, key);
});
