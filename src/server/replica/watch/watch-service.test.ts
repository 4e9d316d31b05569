import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import type { DcacheError, WatchUpdate } from '#protocol';
import { set } from '#state/testing';
import { turn, until } from '#testing';
import { cluster, Watched } from '../../test/watched.ts';
import { type OpenWatch, progressIntervalMs } from './watch-service.ts';

const all = { prefix: new Uint8Array() };

/** Records all messages of a watch. */
function listen(watch: OpenWatch): { readonly updates: WatchUpdate[]; readonly run: Promise<void>; keys(): string[] } {
  const updates: WatchUpdate[] = [];
  const run = watch.run(async (one) => void updates.push(one));
  run.catch(() => {});
  return { updates, run, keys: () => updates.flatMap(({ changes }) => changes.map(({ key }) => fromUtf8(key))) };
}

test('a watch first reports its start position, then each change, and its position at intervals', async () => {
  const { machine, service, clock } = new Watched();
  machine.applyAt(1, set('a', '1'));
  const watch = await service.open({ prefix: utf8('a') }, undefined);
  const { updates, run } = listen(watch);
  await until('the first position', () => updates.length === 1);
  assert.deepEqual(updates[0], { changes: [], position: `${cluster}-1`, hasGap: false });
  machine.applyAt(2, set('b', '1'), set('ab', '1'));
  await until('the change', () => updates.length === 2);
  const change = { kind: 'set', key: utf8('ab'), revision: 3, position: `${cluster}-2-2` };
  assert.deepEqual(updates[1]!.changes, [change]);
  machine.applyAt(3, set('b', '1'));
  clock.pass(progressIntervalMs);
  await until('the position', () => updates.length === 3);
  assert.deepEqual(updates[2], { changes: [], position: `${cluster}-3`, hasGap: false });
  watch.close();
  await run;
  assert.equal(service.size, 0);
});

test('a watch can continue at a position from another node, and a position that no node can have is refused', async () => {
  const watched = new Watched();
  const { machine, service } = watched;
  for (let i = 1; i <= 5; i++) machine.applyAt(i, set(`a${i}`, '1'));
  const heard = listen(await service.open(all, `${cluster}-3`));
  await until('the rest', () => heard.keys().length === 2);
  assert.deepEqual(heard.keys(), ['a4', 'a5']);
  const refused = async (position: string, code: string, message: RegExp): Promise<void> => {
    await assert.rejects(service.open(all, position), (error: DcacheError) => {
      assert.deepEqual([error.code, message.test(error.message)], [code, true], error.message);
      return true;
    });
  };
  await refused(`${cluster}-6`, 'bad-argument', /is later than the last write of this cluster/);
  await refused('fedcba9876543210-3', 'bad-argument', /is from cluster fedcba9876543210, but this is/);
  for (const text of ['x', `${cluster}-`, `${cluster}-1-2-3`, `${cluster}--1`])
    await refused(text, 'bad-argument', /use a position from this cluster's watch events/);
  watched.catchUp = () => void machine.applyAt(6, set('a6', '1'));
  const ahead = listen(await service.open(all, `${cluster}-6`));
  machine.applyAt(7, set('a7', '1'));
  await until('what comes behind it', () => ahead.keys().length > 0);
  assert.deepEqual(ahead.keys(), ['a7']);
  watched.cluster = undefined;
  await refused('', 'not-ready', /has not joined a cluster yet/);
});

test('a client that does not read is informed about missing changes, and delays no other client', async () => {
  const { machine, service } = new Watched();
  const slow = await service.open(all, undefined);
  let take = (): void => {};
  const updates: WatchUpdate[] = [];
  slow.run((one) => {
    updates.push(one);
    return new Promise((resolve) => {
      take = resolve;
    });
  });
  const quick = listen(await service.open(all, undefined));
  for (let i = 1; i <= 60; i++) {
    machine.applyAt(i, set(`${i}`.padEnd(10_000, 'x'), '1'));
    await turn();
  }
  await until('all of them', () => quick.keys().length === 60);
  assert.ok(quick.updates.every(({ hasGap }) => !hasGap));
  assert.equal(updates.length, 1);
  while (updates.length < 2 || !updates.at(-1)!.hasGap) {
    take();
    await turn();
  }
  assert.equal(updates.at(-1)!.position, `${cluster}-60`);
  machine.applyAt(61, set('next', '1'));
  take();
  await until('it goes on', () => updates.at(-1)!.changes.length === 1);
});

test('a node with a hung disk ends its watches without waiting for an election', async () => {
  const watched = new Watched();
  const { run } = listen(await watched.service.open(all, undefined));
  const doubts: string[] = [];
  watched.feed.listen(({ kind }) => void doubts.push(kind));
  Object.assign(watched, { hasLeader: false, hasHungDisk: true });
  watched.clock.pass(progressIntervalMs);
  await assert.rejects(run, { code: 'no-leader' });
  watched.clock.pass(progressIntervalMs);
  assert.deepEqual(doubts, ['replaced']);
});

test('clients that keep values are also told if a disk turns out to hang during an election', () => {
  const watched = new Watched();
  const doubts: string[] = [];
  watched.feed.listen(({ kind }) => void doubts.push(kind));
  watched.hasLeader = false;
  watched.clock.pass(progressIntervalMs / 2);
  assert.equal(doubts.length, 0);
  watched.hasHungDisk = true;
  watched.clock.pass(progressIntervalMs / 2);
  assert.deepEqual(doubts, ['replaced']);
});

test('a node that stops, or has had no leader for longer than an election, ends its watches so that they continue elsewhere', async () => {
  const watched = new Watched();
  const { service, clock, feed } = watched;
  const first = listen(await service.open(all, undefined));
  const doubts: string[] = [];
  feed.listen(({ kind }) => void doubts.push(kind));
  watched.hasLeader = false;
  clock.pass(progressIntervalMs);
  await turn();
  watched.hasLeader = true;
  clock.pass(progressIntervalMs);
  await until('an election is no reason', () => first.updates.length >= 2);
  watched.hasLeader = false;
  clock.pass(2 * progressIntervalMs);
  await assert.rejects(first.run, { code: 'no-leader' });
  clock.pass(3 * progressIntervalMs);
  assert.deepEqual(doubts, ['replaced'], 'clients that keep values are told once');
  watched.hasLeader = true;
  const second = await service.open(all, undefined);
  // This includes a client that does not read.
  const stuck = second.run(() => new Promise(() => {}));
  await turn();
  service.leave();
  await assert.rejects(stuck, { code: 'stopping' });
  await assert.rejects(service.open(all, undefined), { code: 'stopping' });
  watched.serving.stop();
  assert.equal(clock.pendingTimers, 0);
});

test('a thousand watches of one key report its change, and add no cost to writes of other keys', async () => {
  const { machine, service } = new Watched();
  let heard = 0;
  for (let i = 0; i < 1_000; i++) {
    const watch = await service.open({ keys: [utf8('k')] }, undefined);
    void watch.run(async ({ changes }) => {
      heard += changes.length;
    });
  }
  await turn();
  machine.applyAt(1, set('other', '1'));
  machine.applyAt(2, set('k', '1'));
  await until('all have heard', () => heard === 1_000);
});

test('the memory for the watched keys is limited', async () => {
  const { service } = new Watched();
  const keys = Array.from({ length: 1_000 }, (_, i) => utf8(`${i}`.padEnd(10_000, 'x')));
  const open: OpenWatch[] = [];
  await assert.rejects(
    async () => {
      for (let i = 0; i < 100; i++) open.push(await service.open({ keys }, undefined));
    },
    { code: 'busy' },
  );
  open[0]!.close();
  open[0] = await service.open({ keys }, undefined);
});
