import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, SeededRandom } from '#base';
import { type Command, CommandType } from '#protocol';
import { cut, del, Machine, set } from '#state/testing';
import { seedCount, turn } from '#testing';
import { ChangeFeed } from './change-feed.ts';

/** A replica and its recorded changes. */
class Replica {
  readonly machine: Machine = new Machine(1_048_576);
  readonly feed: ChangeFeed;
  told: string[] = [];

  constructor() {
    const { inner } = this.machine;
    this.feed = new ChangeFeed({ maxBytes: 1_048_576, appliedIndex: () => inner.appliedIndex });
    inner.onChange = this.feed.record;
    this.feed.listen(({ index, place, kind, key, revision }) => {
      this.told.push(`${index}.${place} ${kind} ${fromUtf8(key)} ${revision}`);
    });
  }
}

function randomCommand(random: SeededRandom): Command {
  const key = `k${Math.floor(random.next() * 1_000)}`;
  if (random.next() < 0.1) return del(key);
  if (random.next() < 0.001) return { type: CommandType.clear };
  const ttlMs = random.next() < 0.5 ? 0 : 1 + Math.floor(random.next() * 4_000);
  return set(key, 'x'.repeat(Math.floor(random.next() * 12_000)), { ttlMs });
}

test('all replicas report the same changes at the same positions, also after a snapshot', async () => {
  const random = new SeededRandom(3);
  const first = new Replica();
  const second = new Replica();
  let index = 0;
  const write = (): void => {
    index++;
    const commands = Array.from({ length: 1 + Math.floor(random.next() * 4) }, () => randomCommand(random));
    for (const { machine } of [first, second]) {
      machine.nowMs = 1_000_000 + index * 10;
      machine.applyAt(index, ...commands);
    }
  };
  for (let i = 0; i < seedCount(1_500, 500); i++) write();
  const kinds = new Set(first.told.map((one) => one.split(' ')[1]));
  assert.deepEqual([...kinds].sort(), ['clear', 'delete', 'evicted', 'expired', 'set']);
  assert.deepEqual(second.told, first.told);
  await second.machine.inner.restore(cut(first.machine.bytes()), { index });
  assert.equal(second.told.at(-1), `${index}.0 replaced  ${first.machine.inner.revision}`);
  first.told = [];
  second.told = [];
  for (let i = 0; i < seedCount(1_500, 500); i++) write();
  assert.deepEqual(second.told, first.told);
});

test('a watch is notified after the turn in which an entry was applied, and there is no work without a watch', async () => {
  const { machine, feed } = new Replica();
  let woken = 0;
  const watch = feed.watches.open({ prefix: new Uint8Array() }, undefined, () => woken++);
  machine.applyAt(1, set('a', '1'));
  machine.applyAt(2, set('a', '1'));
  assert.equal(woken, 0);
  await turn();
  assert.equal(woken, 1);
  assert.equal(watch.take().changes.length, 2);
});
