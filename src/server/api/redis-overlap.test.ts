/** Callers that share a connection do not wait for each other's rounds of Raft, and their commands keep their order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError, NotAppendedError, ReplyType } from '#protocol/commands';
import { HandClock } from '#testing';
import { visit } from '../test/redis-visit.ts';

const ok = { type: ReplyType.ok, revision: 1 };
const notInOrder = new NotAppendedError('the write before it was not applied');

/** A connection that has shown that it is shared. Its first two batches are over. */
async function shared(clock = new HandClock()) {
  const one = visit({ clock });
  one.state.givesStamps = true;
  await one.tell('SET a first\r\n');
  await one.tell('SET a second\r\n');
  assert.deepEqual(one.written, ['first'], 'the first batch has no stamp, so nothing can follow it');
  while ((await one.answer()) > 0);
  // A new connection expects large replies, and so admits few commands.
  await one.tell('PING\r\n'.repeat(50));
  const before = one.said.length;
  return Object.assign(one, {
    each: async (...commands: string[]) => {
      for (const command of commands) await one.tell(`${command}\r\n`);
    },
    runs: () => one.written.slice(2),
    codes: () => one.said.slice(before).match(/^\S+/gm) ?? [],
  });
}

test('a batch names the one before it, and the replies keep their order', async () => {
  const one = await shared();
  await one.each('SET a x', 'SET b y', 'SET c z');
  assert.deepEqual(one.runs(), ['x', 'y after 3', 'z after 4']);
  await one.answer(1);
  assert.deepEqual(one.codes(), []);
  await one.answer();
  assert.deepEqual(one.codes(), ['+OK', '+OK', '+OK']);
  await one.each('SET a last');
  assert.equal(one.runs().at(-1), 'last');
});

test('with 16 batches on their way, further writes wait for the first one, and share a batch', async () => {
  const one = await shared();
  await one.each(...Array.from({ length: 18 }, (_, at) => `SET a ${at + 1}`));
  assert.equal(one.runs().length, 16);
  await one.answer(0, 1);
  assert.deepEqual(one.codes(), ['+OK']);
  assert.equal(one.runs().at(-1), '17+18 after 18');
});

test('no batch follows one that has had no reply for long', async () => {
  const clock = new HandClock();
  const one = await shared(clock);
  await one.each('SET a x');
  clock.pass(250);
  await one.each('SET a y');
  assert.deepEqual(one.runs(), ['x']);
  await one.answer();
  assert.deepEqual(one.runs(), ['x', 'y']);
});

test('a batch that came out of order is sent anew, before later writes', async () => {
  const one = await shared();
  one.results.push(ok, notInOrder, notInOrder);
  await one.each('SET a x', 'SET a y', 'SET a z');
  await one.answer(0, 2);
  await one.each('SET a later');
  assert.equal(one.runs().length, 3);
  while ((await one.answer()) > 0);
  assert.deepEqual(one.runs().slice(3), ['y+z+later']);
  assert.deepEqual(one.codes(), ['+OK', '+OK', '+OK', '+OK']);
});

test('if a batch fails, its error waits for the batches behind it, and none of them is sent anew', async () => {
  const one = await shared();
  one.results.push(new DcacheError('no-leader', 'nothing was done'), notInOrder);
  await one.each('SET a x', 'SET a y');
  await one.answer(0, 1);
  await one.each('SET a z');
  assert.deepEqual(one.codes(), [], 'otherwise the client could not tell which commands belong to the failed pipeline');
  await one.answer();
  assert.deepEqual(one.codes(), ['-CLUSTERDOWN', '-CLUSTERDOWN', '-CLUSTERDOWN']);
  await one.each('SET a again');
  assert.deepEqual(one.runs(), ['x', 'y after 3', 'again']);
});

test('if the leader refuses a batch because of one write, the writes behind it still come later', async () => {
  const one = await shared();
  const refusal = new DcacheError('too-large', 'too large');
  one.results.push(refusal, notInOrder, ok, refusal);
  await one.each('SET a x\r\nSET a y', 'SET a z');
  while ((await one.answer()) > 0);
  assert.deepEqual(one.runs(), ['x+y', 'z after 3', 'x', 'y', 'z']);
  assert.deepEqual(one.codes(), ['+OK', '-ERR', '+OK']);
});

for (const [why, first, second] of [
  ['may need a second write', 'SET a x KEEPTTL', 'SET a y'],
  ['can fill a full cache only as a whole', 'SET a x', 'MSET a y b z'],
] as const)
  test(`a write that ${why} shares the way with no other`, async () => {
    const one = await shared();
    await one.each(first, second);
    assert.equal(one.runs().length, 1);
  });

test('a write that removes what an earlier batch adds waits for it, because clients may wait for the items', async () => {
  const one = await shared();
  await one.each('LPUSH list x', 'SET other y', 'DEL list');
  assert.equal(one.runs().length, 2);
});

test('a read begins its barrier when it arrives, and must see the batch before it', async () => {
  const one = await shared();
  await one.each('SET a x', 'STRLEN a', 'STRLEN b');
  assert.equal(one.state.barriers, 2);
  await one.answer(1);
  assert.equal(one.reads.length, 0);
  await one.answer();
  assert.deepEqual(one.codes(), ['+OK', ':1', ':1']);
  assert.deepEqual(
    one.reads.map(({ after }) => after?.sequence),
    [3, 3],
  );
  assert.notEqual(one.reads[0]!.barrier, one.reads[1]!.barrier, 'no read uses a barrier from before its arrival');
});

test('a write behind such reads takes them into its batch', async () => {
  const one = await shared();
  await one.each('SET a x', 'GET a', 'SET a y');
  assert.deepEqual(one.runs(), ['x', 'y after 3']);
  await one.answer();
  assert.deepEqual(one.codes(), ['+OK', '$1', '0', '+OK']);
  assert.equal(one.reads.length, 0);
});

test('a read gives up its barrier if the batch before it is sent anew', async () => {
  const one = await shared();
  one.results.push(ok, notInOrder);
  await one.each('SET a x', 'SET a y', 'KEYS *');
  while ((await one.answer()) > 0);
  assert.deepEqual(one.runs(), ['x', 'y after 3', 'y']);
  assert.equal(one.state.barriers, 2);
  assert.equal(one.reads[0]!.after?.sequence, 5);
});

test('a write waits for the reads before it', async () => {
  const one = await shared();
  await one.each('STRLEN a', 'STRLEN a', 'SET a x');
  assert.deepEqual([one.state.barriers, one.runs()], [1, []]);
  while ((await one.answer()) > 0);
  assert.deepEqual(one.codes(), [':1', ':1', '+OK']);
});

test('the batches of a client with NOLOOP do not overlap, because its invalidations wait until it has no write on its way', async () => {
  const one = await shared();
  await one.each('CLIENT TRACKING ON NOLOOP', 'SET a x', 'SET a y');
  assert.deepEqual(one.runs(), ['x']);
  await one.answer();
  assert.deepEqual(one.runs(), ['x', 'y']);
});
