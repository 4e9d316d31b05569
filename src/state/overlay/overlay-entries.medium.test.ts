import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { type Command, CommandType, encodeLogEntry } from '#protocol/commands';
import { Store } from '#store';
import { CacheStateMachine } from '../state-machine.ts';
import { Overlay } from './overlay.ts';

test('the very long keys of a transaction are limited, because a map needs quadratic time for them', () => {
  const overlay = new Overlay(() => undefined, 0, new Store());
  const find = (at: number, bytes: number) => overlay.find(Buffer.from(String(at).padEnd(bytes, 'a')));
  for (let at = 0; at < 1_000; at++) find(at, 16_383);
  for (let at = 0; at < 128; at++) find(at, 65_536);
  assert.throws(() => find(128, 65_536), { code: 'too-large' });
  assert.equal(find(0, 65_536), undefined, 'a key that it has used counts once');
});

test('an overlay that has shrunk the states of its keys answers and writes as the store does', () => {
  const keyOf = (id: number): Uint8Array => utf8(`key:${id}`);
  const set = (id: number, text: string): Command => ({
    type: CommandType.set,
    key: keyOf(id),
    value: utf8(text),
    ttlMs: 0,
    flags: 0,
  });
  const apply = (machine: CacheStateMachine, command: Command) =>
    machine.apply({ data: encodeLogEntry({ stampMs: 1, commands: [command] }) })[0]!;
  for (const seed of [1, 2, 3, 4]) {
    const random = new SeededRandom(seed);
    const direct = new CacheStateMachine({});
    const behind = new CacheStateMachine({});
    for (let id = 0; id < 3_000; id++) for (const machine of [direct, behind]) apply(machine, set(id, 'old'));
    const overlay = new Overlay((key) => behind.read(key), 1, behind.store, { needsCheck: () => seed % 2 === 0 });
    for (let step = 0; step < 10_000; step++) {
      const id = random.below(4_000);
      const key = keyOf(id);
      const choices: readonly Command[] = [set(id, `${step}`), { type: CommandType.delete, key }];
      const command = seed > 2 && step === 6_000 ? { type: CommandType.clear } : choices[random.below(3)];
      if (command) assert.equal(overlay.apply(command).type, apply(direct, command).type);
      else assert.deepEqual(overlay.find(key)?.value, direct.read(key)?.value);
    }
    assert.equal(overlay.size(0, behind.keyCount), direct.keyCount);
    assert.equal(overlay.scan(behind.store.scanFrom(0, 10_000), 0, 0).entries.length, direct.keyCount);
    apply(behind, { type: CommandType.transaction, checks: overlay.checks, writes: overlay.writes });
    for (let id = 0; id < 4_000; id++) assert.deepEqual(behind.read(keyOf(id))?.value, direct.read(keyOf(id))?.value);
  }
});

for (const [kind, bonus, reads] of [
  ['transaction', 0, 3],
  ['script', 16, 1],
] as const)
  test(`an absent key that a ${kind} reads and later writes counts once`, () => {
    const overlay = new Overlay(() => undefined, 0, new Store(), { needsCheck: () => false });
    Object.assign(overlay.entries.usedKeys, { max: 4_000, bonus });
    const set = (id: number) =>
      overlay.apply({ type: CommandType.set, key: utf8(`${id}`), value: utf8('1'), ttlMs: 0, flags: 0 });
    for (let read = 0; read < reads * 3_000; read++) overlay.find(utf8(`${read % 3_000}`));
    for (let id = 0; id < 3_000; id++) set(id);
    assert.throws(
      () => {
        for (let id = 3_000; id <= 4_000; id++) set(id);
      },
      { code: 'too-large' },
    );
  });
