import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import {
  adaptiveEvictionLevel,
  type Command,
  CommandType,
  evictionLevel,
  incrementCommand,
  keepExpiry,
  recencyEvictionLevel,
} from '#protocol/commands';
import { cut, Machine, set } from './test/state-machine.ts';

/** Raises the level without a `RaiseCommand`. */
const batchedSetMany: Command = {
  type: CommandType.transaction,
  checks: [],
  writes: [{ type: CommandType.setMany, sets: [{ key: utf8('many'), value: utf8('value'), ttlMs: 0, flags: 0 }] }],
};

for (const policy of ['sieve', 's3fifo', 'volatile'] as const)
  test(`${policy} evicts the same keys after a restore, before and after the switch of its algorithm`, async () => {
    const running = new Machine();
    let restored = new Machine();
    for (let step = 1; step <= 900; step++) {
      const commands: Command[] = [
        set(`key${(step * step) % 151}`, 'value', { ttlMs: 60_000 }),
        { type: CommandType.touch, keys: [utf8(`key${(step * 7) % 151}`)] },
      ];
      if (step === 1) commands.unshift({ type: CommandType.configure, maxBytes: 2_000, eviction: policy });
      if (step === 120) for (const machine of [running, restored]) machine.inner.store.clear();
      if (step === 310) commands.push({ type: CommandType.raise, level: evictionLevel });
      if (step === 610) {
        assert.ok(restored.inner.store.extraSmallBytes > 0);
        commands.push({ type: CommandType.raise, level: adaptiveEvictionLevel });
      }
      if (step === 760)
        commands.push(policy === 'sieve' ? batchedSetMany : { type: CommandType.raise, level: recencyEvictionLevel });
      if (step > 400 && step % 10 === 0)
        commands.push({ type: CommandType.touch, keys: [], missedBytes: step % 30 === 0 || step > 700 ? -300 : 500 });
      assert.deepEqual(restored.apply(...commands), running.apply(...commands));
      assert.equal(restored.inner.stateHash(), running.inner.stateHash(), `step ${step}`);
      if (step % 50 !== 0) continue;
      restored = new Machine();
      await restored.inner.restore(cut(running.bytes()));
    }
    assert.ok(running.inner.store.stats().evictions > 100);
    assert.ok(restored.inner.store.extraSmallBytes < 0);
  });

test('the state hash covers the size of the small queue', () => {
  const hashes = [100, 200].map((missedBytes) => {
    const machine = new Machine();
    machine.apply({ type: CommandType.touch, keys: [], missedBytes });
    return machine.inner.stateHash();
  });
  assert.notEqual(hashes[0], hashes[1]);
});

test('only the reads of clients count as misses, not the lookups of writes', () => {
  const machine = new Machine();
  machine.apply({ type: CommandType.configure, maxBytes: 2_000, eviction: 's3fifo' });
  for (let key = 0; key < 50; key++) machine.apply(set(`key${key}`, 'value'));
  machine.apply(incrementCommand(utf8('key5'), 1n, keepExpiry));
  assert.equal(machine.inner.store.stats().evictedMisses, 0);
  machine.inner.read(utf8('key6'));
  assert.equal(machine.inner.store.stats().evictedMisses, 1);
});
