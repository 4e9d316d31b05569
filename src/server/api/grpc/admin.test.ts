import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock, turn, until } from '#testing';
import { fakeAdmin } from '../../test/fake-admin.ts';
import { type AdminHandler, adminCalls } from './admin.ts';

/** A call of `SnapshotSave`. The test decides when its client reads. */
class SlowCall extends EventEmitter {
  readonly request = { consistency: 0 };
  readonly metadata = { get: () => [] };
  readonly cancelled = false;
  progress = 0;
  written = 0;
  isEnded = false;

  write(): boolean {
    this.written++;
    return false;
  }

  end(): void {
    this.isEnded = true;
  }
}

function save(): { call: SlowCall; clock: HandClock; errors: string[]; isClosed: () => boolean } {
  const clock = new HandClock();
  const call = new SlowCall();
  const errors: string[] = [];
  call.on('error', (error: Error) => errors.push(error.message));
  let isClosed = false;
  const admin: AdminHandler = {
    ...fakeAdmin,
    saveSnapshot: async () => ({
      moment: { id: 'n1', cluster: 'c', entries: 2, liveBytes: 2, appliedIndex: 1, appliedTerm: 1, stampMs: 1 },
      chunks: [new Uint8Array(1), new Uint8Array(1)],
      close: () => {
        isClosed = true;
      },
    }),
  };
  const calls = adminCalls(admin, clock, silentLogger) as Record<string, (call: unknown) => void>;
  calls['snapshotSave']!(call);
  return { call, clock, errors, isClosed: () => isClosed };
}

test('saving a snapshot can take hours, if the client reads a little now and then', async () => {
  const { call, clock, errors, isClosed } = save();
  for (const chunk of [1, 2]) {
    await until('the chunk is written', () => call.written === chunk);
    for (let minutes = 0; minutes < 120; minutes += 4) {
      clock.pass(240_000);
      call.progress++;
      await turn(1);
    }
    call.emit('drain');
  }
  await until('it is whole', () => call.isEnded);
  assert.deepEqual(errors, []);
  assert.equal(isClosed(), true);
});

test('saving a snapshot fails if the client reads nothing for five minutes', async () => {
  const { call, clock, errors, isClosed } = save();
  await until('the chunk is written', () => call.written === 1);
  clock.pass(299_000);
  await turn(1);
  assert.deepEqual(errors, []);
  clock.pass(1_000);
  await until('it is given up', () => isClosed());
  await until('it is told', () => errors.length === 1);
  assert.match(errors[0]!, /read nothing for 300000 ms; the snapshot was not saved/);
});
