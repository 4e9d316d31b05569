import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { until } from '#testing';
import { sees, start } from './test/node.ts';

test('if two members have one name, the second gives it up and the first keeps it', async () => {
  const one = await start('one');
  const two = await start('two');
  const three = await start('three');
  await two.join([one.address]);
  await three.join([one.address]);
  await Promise.all([sees(one, 'three', 'alive'), sees(two, 'three', 'alive')]);
  const intruder = await start('three');
  const conflict = once(one, 'conflict');
  const shutdown = once(intruder, 'shutdown');
  await intruder.join([one.address]);
  const [report] = await conflict;
  assert.equal(report.name, 'three');
  const [reason] = await shutdown;
  assert.equal(reason.code, 'conflict');
  assert.equal(one.member('three')?.port, three.localMember().port);
  assert.equal(three.member('one')?.status, 'alive');
  three.userEvent('still here');
});

test('a member with keepsName keeps its name against a majority, and is informed about the other member', async () => {
  const [one, three] = [await start('one'), await start('three', { tags: { cluster: 'x' } })];
  await three.join([one.address]);
  await sees(one, 'three', 'alive');
  const asked: string[] = [];
  let hasMore = false;
  const said: string[] = [];
  const intruder = await start('three', {
    keepsName: ({ name, mine, other, tags }) => {
      asked.push(`${name} ${mine} ${other} ${tags.get('cluster')}`);
      // Returns true only at the second call: a reason to keep the name appeared during the vote.
      const keeps = hasMore;
      hasMore = true;
      return keeps;
    },
    logger: { ...silentLogger, warn: (_: object, message: string) => void said.push(message) },
  });
  await intruder.join([one.address]);
  const isAsked = (times: number): Promise<true> => until(`asked ${times} times`, () => asked.length >= times);
  await isAsked(2);
  const [conflict] = [once(intruder, 'conflict', { signal: AbortSignal.timeout(20_000) })];
  await intruder.join([one.address]);
  await conflict;
  await isAsked(3);
  assert.deepEqual([...new Set(asked)], [`three true ${three.address} x`]);
  assert.deepEqual(
    said,
    ['member name seen at two addresses; either the member moved or two members share the name'],
    'once, however often it comes up',
  );
  // If it had started a vote, that would have ended before a query of the same length.
  for await (const item of intruder.query('after')) assert.ok(item);
  intruder.userEvent('still here');
  assert.equal(one.member('three')?.port, three.localMember().port);
});

test('a single member keeps its name against a new one, although no other member can vote', async () => {
  const founder = await start('founder');
  const intruder = await start('founder');
  const [shutdown, conflict] = [once(intruder, 'shutdown'), once(founder, 'conflict')];
  await intruder.join([founder.address]);
  await conflict;
  const [reason] = await shutdown;
  assert.equal(reason.code, 'conflict');
  // A vote by the founder would also have ended before a query of the same length.
  for await (const item of founder.query('after')) assert.ok(item);
  founder.userEvent('still here');
});

test('a founder whose search for others failed does not count as new, and keeps its name', async () => {
  const founder = await start('founder');
  await assert.rejects(founder.join(['127.0.0.1:1']), { code: 'join-failed' });
  const intruder = await start('founder');
  const [shutdown, conflict] = [once(intruder, 'shutdown'), once(founder, 'conflict')];
  await intruder.join([founder.address]);
  await Promise.all([conflict, shutdown]);
  for await (const item of founder.query('after')) assert.ok(item);
  founder.userEvent('still here');
});

test('a founder that searches for a missing member does not count as new, but a member that finds it by its own search does', async (t) => {
  const founder = await start('founder');
  const silent = createServer();
  silent.listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const asked = once(silent, 'connection');
  const seeker = founder.seek([`127.0.0.1:${(silent.address() as { port: number }).port}`]);
  void seeker.start();
  const [stream] = await asked;
  t.after(() => {
    stream.destroy();
    silent.close();
  });
  const intruder = await start('founder');
  const signal = AbortSignal.timeout(20_000);
  const [shutdown, conflict] = [once(intruder, 'shutdown', { signal }), once(founder, 'conflict', { signal })];
  void intruder.seek([founder.address]).start();
  await Promise.all([conflict, shutdown]);
  for await (const item of founder.query('after')) assert.ok(item);
  founder.userEvent('still here');
  seeker.stop();
});

test('a member that finds a lost one again does not count as new, and keeps its name against the replacement', async () => {
  const [member, lost] = [await start('member'), await start('lost')];
  await lost.join([member.address]);
  await sees(member, 'lost', 'alive');
  const seeker = member.seek([lost.address], { firstWaitMs: 50, lastWaitMs: 50 });
  await seeker.start();
  await Promise.all([lost.leave(), sees(member, 'lost', 'left')]);
  const conflict = once(member, 'conflict', { signal: AbortSignal.timeout(20_000) });
  await start('member', { bind: lost.address });
  await conflict;
  // The vote has ended before a query of the same length.
  for await (const item of member.query('after')) assert.ok(item);
  member.userEvent('still here');
  seeker.stop();
});

test('a member that has ended and restarts at another address at once keeps its name', async () => {
  const [one, two, three] = [await start('one'), await start('two'), await start('three')];
  await two.join([one.address]);
  await three.join([one.address]);
  await Promise.all([sees(one, 'three', 'alive'), sees(two, 'three', 'alive')]);
  await three.stop();
  const again = await start('three');
  let hasEnded = false;
  again.once('shutdown', () => {
    hasEnded = true;
  });
  const conflict = once(again, 'conflict');
  await again.join([one.address]);
  await conflict;
  const { port } = again.localMember();
  await until('all know its new address', () =>
    [one, two].every((other) => other.member('three')?.port === port && other.member('three')?.status === 'alive'),
  );
  assert.equal(hasEnded, false);
});

test('a search does not mistake another node with the same name for this node', async () => {
  const first = await start('twin');
  const second = await start('twin');
  const seeker = second.seek([first.address], { repeatMs: 30_000 });
  assert.match((await seeker.start()).join(), /also has the name twin; give each node its own id/);
  seeker.stop();
});
