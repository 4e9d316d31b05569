import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { HandClock, temporaryDirectory } from '#testing';
import { replay, Snapshot } from './snapshot.ts';

const lines = (...list: string[]): string => list.map((line) => `${line}\n`).join('');

test("the lines of an agent's snapshot can be read", () => {
  const { alive, clocks } = replay(
    lines(
      '# a comment',
      'alive: alpha 127.0.0.1:7946',
      'alive: name with blanks [::1]:7946',
      'alive: gone 10.0.0.1:7946',
      'not-alive: gone',
      'clock: 12',
      'event-clock: 3',
      'query-clock: 4',
      'coordinate: {}',
      'something new: 1',
    ),
    false,
  );
  assert.deepEqual(
    [...alive],
    [
      ['alpha', '127.0.0.1:7946'],
      ['name with blanks', '[::1]:7946'],
    ],
  );
  assert.deepEqual(clocks, { member: 12, event: 3, query: 4 });
});

test('a leave removes everything before it, unless rejoinAfterLeave is set', () => {
  const text = lines('alive: a 10.0.0.1:1', 'clock: 9', 'leave', 'clock: 2');
  assert.deepEqual(replay(text, false).alive.size, 0);
  assert.equal(replay(text, false).clocks.member, 2);
  assert.equal(replay(text, true).alive.size, 1);
  assert.equal(replay(text, true).clocks.member, 9);
});

test('an incomplete last line after a crash is ignored', () => {
  const { alive, clocks } = replay(`${lines('alive: a 10.0.0.1:1', 'clock: 5')}clock: 99`, false);
  assert.equal(alive.size, 1);
  assert.equal(clocks.member, 5);
});

test('invalid numbers and numbers that are too large are skipped', () => {
  assert.equal(replay(lines('clock: -3', 'clock: x', 'clock: 99999999999999999999'), false).clocks.member, 0);
});

test('recording continues after a compaction has failed to replace the file', async () => {
  const path = join(temporaryDirectory('serf-snapshot-'), 'snapshot');
  const clock = new HandClock();
  const member = { name: 'a', address: '10.0.0.1', port: 1 } as never;
  const logger = { error: (_fields: object) => {} };
  const failure = new Promise<object>((resolve) => {
    logger.error = resolve;
  });
  const snapshot = (await Snapshot.open({ snapshotPath: path, logger } as never))!;
  snapshot.start({ clock, clocks: () => ({ member: 1, event: 1, query: 1 }), alive: () => [member] } as never);

  // A file cannot be renamed onto a directory.
  rmSync(path);
  mkdirSync(path);
  for (let count = 0; count < 10_000; count++) snapshot.recordMemberEvent('member-update', member);
  clock.pass(1_000);
  assert.match(JSON.stringify(await failure), /rename/);

  rmSync(path, { recursive: true });
  snapshot.recordMemberEvent('member-update', member);
  await snapshot.close();
  assert.deepEqual([...replay(readFileSync(path, 'utf8'), false).alive], [['a', '10.0.0.1:1']]);
});

test('a member name cannot add lines to a compacted file', async () => {
  const path = join(temporaryDirectory('serf-snapshot-'), 'snapshot');
  const members = ['a', 'b\nleave\nalive: c'].map((name) => ({ name, address: '10.0.0.1', port: 1 }));
  const snapshot = (await Snapshot.open({ snapshotPath: path } as never))!;
  const clocks = () => ({ member: 1, event: 1, query: 1 });
  snapshot.start({ clock: new HandClock(), clocks, alive: () => members } as never);
  for (let count = 0; count < 10_000; count++) snapshot.recordMemberEvent('member-update', members[0] as never);
  await snapshot.close();
  assert.deepEqual([...replay(readFileSync(path, 'utf8'), false).alive.keys()], ['a']);
});
