import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, utf8 } from '@dcache/base';
import { type Command, CommandType } from '@dcache/protocol/commands';
import { Overlay } from '@dcache/state';
import { Store } from '@dcache/store';
import type { Entries } from '../command/command.js';
import { type Outcome, runBatch, UndoneError } from './job-batch.js';

const set = (key: string): Command => ({
  type: CommandType.set,
  key: utf8(key),
  value: utf8('1'),
  ttlMs: 0,
  flags: 0,
});

function run(...jobs: readonly ((entries: Entries) => unknown)[]): {
  readonly outcomes: readonly Outcome[];
  readonly overlay: Overlay;
} {
  const overlay = new Overlay(() => undefined, 1_000, new Store());
  const entries = {
    find: overlay.find,
    apply: (command: Command) => overlay.apply(command),
    later: (effect: () => void) => effect(),
    written: { bytes: 0 },
  } as Entries;
  const clock = { monotonicMs: () => 0 } as Clock;
  const outcomes = runBatch(
    jobs.map((run) => ({ run })),
    entries,
    overlay,
    clock,
  );
  return { outcomes, overlay };
}

const fail = (): never => {
  throw new Error('failed');
};

test('each job sees the writes of earlier ones, and its result names the keys that it has written itself', () => {
  const { outcomes, overlay } = run(
    ({ apply }) => apply(set('a')) && 'first',
    fail,
    ({ apply, find }) => apply(set('b')) && find(utf8('a'))!.value.length,
    ({ apply }) => apply(set('a')) && 'last',
  );
  assert.deepEqual(outcomes, [
    { names: ['a'], result: 'first' },
    { names: [], error: new Error('failed') },
    { names: ['b'], result: 1 },
    { names: ['a'], result: 'last' },
  ]);
  assert.equal(overlay.writes.length, 2);
});

test('a job that fails after a write must be undone', () => {
  const writes: Record<string, Command> = {
    'a key': set('b'),
    'all keys': { type: CommandType.clear },
    'a database': { type: CommandType.flush, database: 3 },
  };
  for (const [name, write] of Object.entries(writes))
    assert.throws(
      () =>
        run(
          ({ apply }) => apply(set('a')),
          ({ apply }) => apply(write) && fail(),
        ),
      (error) => error instanceof UndoneError && error.place === 1,
      name,
    );
});

test('effects on other clients are those of the jobs that succeed', () => {
  const told: string[] = [];
  run(
    ({ later }) => later(() => told.push('kept')),
    ({ later }) => {
      later(() => told.push('lost'));
      fail();
    },
  );
  assert.deepEqual(told, ['kept']);
});
