import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import {
  adaptiveEvictionLevel,
  type Command,
  CommandType,
  encodeLogEntry,
  evictionLevel,
  levelOf,
  missesLevel,
  recencyEvictionLevel,
} from '#protocol/commands';
import { CacheStateMachine } from '#state';
import type { EvictionPolicy } from '#store';
import { turn } from '#testing';
import { createEvictionUpgrade } from './eviction-upgrade.ts';

const entryOf = (command: Command) => ({ data: encodeLogEntry({ stampMs: 1, commands: [command] }) });
const set = (key: number): Command => ({
  type: CommandType.set,
  key: utf8(`${key}`),
  value: new Uint8Array(50),
  ttlMs: 1e6,
  flags: 0,
});

/** The level after these writes, in a cluster whose oldest member has `memberLevel`. */
async function levelAfter(
  eviction: EvictionPolicy,
  writes: number,
  memberLevel = recencyEvictionLevel,
): Promise<number> {
  const stateMachine = new CacheStateMachine({ maxBytes: 1_000, eviction });
  const append = async (command: Command) => {
    if (levelOf(command) > memberLevel) throw new Error('a member cannot read it');
    stateMachine.apply(entryOf(command));
  };
  const poll = createEvictionUpgrade({
    stateMachine,
    isLeader: () => true,
    append,
  });
  for (let key = 0; key < writes; key++) stateMachine.apply(entryOf(set(key)));
  for (let polls = 0; polls < 3; polls++) {
    poll();
    await turn();
  }
  return stateMachine.level;
}

test('only a cache that has evicted by a changed policy gives up its downgrade', async () => {
  const levels = [
    ['sieve', recencyEvictionLevel],
    ['s3fifo', recencyEvictionLevel],
    ['volatile', recencyEvictionLevel],
    ['fifo', 1],
    ['none', 1],
  ] as const;
  for (const [policy, level] of levels)
    assert.deepEqual([await levelAfter(policy, 5), await levelAfter(policy, 20)], [1, level], policy);
});

test('a member of an earlier version prevents only the levels that it cannot read', async () => {
  for (const level of [evictionLevel, missesLevel, adaptiveEvictionLevel])
    assert.equal(await levelAfter('sieve', 20, level), level);
});

test('a replica from a snapshot evicts as its source does, before and after the upgrade', async () => {
  for (const eviction of ['sieve', 's3fifo', 'volatile'] as const) {
    const source = new CacheStateMachine({ maxBytes: 2_000, eviction });
    let replica = new CacheStateMachine({});
    for (let step = 0; step < 400; step++) {
      if (step % 29 === 0) {
        const snapshot = source.snapshot();
        replica = new CacheStateMachine({});
        await replica.restore(
          (async function* () {
            yield* snapshot.chunks();
          })(),
        );
        snapshot.close();
      }
      const commands: Command[] = [set(step), { type: CommandType.touch, keys: [utf8(`${step - (step % 7)}`)] }];
      if (step === 200) commands.push({ type: CommandType.raise, level: evictionLevel });
      for (const machine of [source, replica]) for (const command of commands) machine.apply(entryOf(command));
      assert.equal(replica.stateHash(), source.stateHash(), `${eviction}, step ${step}`);
    }
  }
});
