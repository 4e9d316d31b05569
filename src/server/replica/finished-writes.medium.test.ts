import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapStatistics } from 'node:v8';
import { collectGarbage, collectYoungGarbage, utf8 } from '#base';
import { CommandType, ReplyType } from '#protocol';
import { HandClock, turn } from '#testing';
import { LogTime } from '../log/log-time.ts';
import { WriteBatcher } from '../log/write-batcher.ts';
import { WriteObservers } from './write-observers.ts';

/*
 * A finished write must be freed by the next minor garbage collection. If the old tables of a long-lived `Map` or `Set`
 * still refer to it, it is promoted instead, and a busy node runs several full collections per second.
 */

const writeCount = 400;
const batchBytes = 65_536;

/** `start` begins a write that refers to `batch`, and returns a function that finishes it. Several writes overlap. */
async function assertReleased(start: (batch: unknown, sequence: number) => Promise<() => unknown>): Promise<void> {
  collectGarbage();
  const bytesBefore = getHeapStatistics().used_heap_size;
  const running: (() => unknown)[] = [];
  for (let sequence = 0; sequence < writeCount; sequence++) {
    running.push(await start(new Array(batchBytes / 8).fill(0.5), sequence));
    if (running.length === 4) await running.shift()!();
  }
  collectYoungGarbage();
  const keptBytes = getHeapStatistics().used_heap_size - bytesBefore;
  assert.ok(keptBytes < (writeCount * batchBytes) / 8, `${keptBytes} bytes survived a minor garbage collection`);
}

test('the observer of a finished transaction is freed without a full garbage collection', async () => {
  const observers = new WriteObservers({ observerOf: () => undefined });
  await assertReleased(async (batch, sequence) => {
    const stamp = { session: 1, sequence, lowestUnanswered: 0 };
    const observe = (): unknown => batch;
    observers.add(stamp, observe);
    return () => observers.delete(stamp, observe);
  });
});

test('the commands of an applied entry are freed without a full garbage collection', async () => {
  const clock = new HandClock();
  const appliers: (() => void)[] = [];
  const batcher = new WriteBatcher(
    () => new Promise((resolve) => appliers.push(() => resolve([{ type: ReplyType.ok, revision: 1 }]))),
    new LogTime(clock),
    1_048_576,
    { clock },
  );
  await assertReleased(async (batch) => {
    const command = { type: CommandType.set, key: utf8('key'), value: utf8('value'), ttlMs: 0, flags: 0, batch };
    const reply = batcher.append(command);
    await turn();
    return () => {
      appliers.shift()!();
      return reply;
    };
  });
});
