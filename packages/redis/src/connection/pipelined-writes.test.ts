import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Command, CommandType, type Reply, ReplyType } from '@dcache/protocol';
import { del } from '@dcache/state/testing';
import { turn } from '@dcache/testing';
import { PipelinedWrites } from './pipelined-writes.js';
import { commands } from './table.js';

const args = (...words: readonly string[]): readonly Uint8Array[] => words.map((one) => Buffer.from(one));
const claim = { keys: ['a'], writes: true };

/** Sends a command that is read together with others. */
function write(joined: PipelinedWrites, command: Command, isFollowed = true): Promise<Reply> {
  joined.groups.starts(commands.get('incr'), args('INCR', 'a'), claim, isFollowed);
  const reply = joined.write(command);
  joined.groups.started();
  return reply;
}

test('writes of one key that arrive together become one transaction, and each gets its own result', async () => {
  const sent: Command[] = [];
  const results: readonly Reply[] = [1, 2].map((count) => ({ type: ReplyType.ok, revision: 9, count }));
  const joined = new PipelinedWrites(async (command) => {
    sent.push(command);
    return { type: ReplyType.ok, revision: 9, results };
  });
  const replies = [write(joined, del('a')), write(joined, del('a'), false)];
  assert.ok(joined.groups.takes(commands.get('incr'), args('INCR', 'a'), claim));
  assert.equal(joined.groups.takes(commands.get('get'), args('GET', 'a'), { keys: ['a'], writes: false }), false);
  assert.equal(joined.groups.takes(commands.get('incr'), args('INCR', 'b'), { keys: ['b'], writes: true }), false);
  assert.equal(sent.length, 0);
  joined.flush();
  assert.deepEqual(await Promise.all(replies), results);
  assert.deepEqual(sent, [{ type: CommandType.transaction, checks: [], writes: [del('a'), del('a')] }]);
  await write(joined, del('b'), false);
  assert.deepEqual(sent[1], del('b'), 'one that arrives alone is sent at once');
});

test('a write that cannot be part of a transaction waits for the earlier ones', async () => {
  const sent: Command[] = [];
  const ends: (() => void)[] = [];
  const joined = new PipelinedWrites((command) => {
    sent.push(command);
    return new Promise((resolve) => ends.push(() => resolve({ type: ReplyType.ok, revision: 1 })));
  });
  void write(joined, del('a'));
  void write(joined, { type: CommandType.setMany, sets: [] });
  assert.equal(joined.groups.takes(commands.get('incr'), args('INCR', 'a'), claim), false, 'later ones wait for it');
  await turn();
  assert.equal(sent.length, 1);
  ends[0]!();
  await turn();
  assert.equal(sent[1]!.type, CommandType.setMany);
});
