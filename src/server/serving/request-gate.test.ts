import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, systemClock } from '#base';
import { type Command, CommandType, type Found, ReplyType } from '#protocol';
import { ServingMonitor, type WriteReceiver } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { RequestGate, type RequestTarget } from './request-gate.ts';

const key = new Uint8Array([1]);
const set: Command = { type: CommandType.set, key, value: key, ttlMs: 0, flags: 0 };

test('a node that stops refuses new requests, and waits for the pending reads and writes', async () => {
  const writes: WriteReceiver[] = [];
  const commands: Command[] = [];
  let endRead: (found: Found | undefined) => void = () => {};
  const target: RequestTarget = {
    get isWriting() {
      return writes.length > 0;
    },
    submit: (command, receiver) => {
      commands.push(command);
      writes.push(receiver);
    },
    read: () => new Promise((resolve) => (endRead = resolve)),
    readMany: async () => [],
    servers: () => [],
  };
  const hits: boolean[] = [];
  const serving = new ServingMonitor({ clock: systemClock, phase: 'starting' });
  const gate = new RequestGate(serving, target, { defaultTtlMs: 500, maxValueBytes: 100 }, (isHit) => hits.push(isHit));
  await assert.rejects(gate.write(set), { code: 'no-leader' });
  serving.open();
  const [write, read] = [gate.write(set), gate.read(key)];
  serving.close();
  await assert.rejects(gate.write(set), { code: 'stopping' });
  await assert.rejects(gate.read(key), { code: 'stopping' });
  await assert.rejects(gate.readMany([key]), { code: 'stopping' });
  assert.deepEqual(commands, [{ ...set, ttlMs: 500 }]);

  const ended: string[] = [];
  // The timers of `systemClock` would let the process end.
  const after: Clock['after'] = (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  };
  const drained = gate.drain({ ...systemClock, after }).then(() => ended.push('drained'));
  void write.then(() => ended.push('write'));
  void read.then(() => ended.push('read'));
  writes.pop()!.resolve({ type: ReplyType.ok, revision: 1 });
  await write;
  endRead(undefined);
  await drained;
  assert.deepEqual(ended, ['write', 'read', 'drained']);
  assert.deepEqual(hits, [false]);
});

test('requests wait for a starting node, on their own timeout, unless the start takes long', async () => {
  for (const startMs of [4_000, 6_000]) {
    const clock = new HandClock();
    const waitedMs: number[] = [];
    const read: RequestTarget['read'] = async (_, options) =>
      void waitedMs.push(clock.monotonicMs() - options!.sinceMs!);
    const serving = new ServingMonitor({ clock, phase: 'starting' });
    const gate = new RequestGate(serving, { read } as RequestTarget, { defaultTtlMs: 0, maxValueBytes: 100 }, () => {});
    serving.expectToOpen(5_000);
    const outcome = gate.read(key).catch(({ code }) => code);
    clock.pass(startMs);
    await turn();
    serving.open();
    assert.deepEqual([await outcome, waitedMs], startMs < 5_000 ? [undefined, [startMs]] : ['no-leader', []]);
    assert.equal(clock.pendingTimers, 0);
  }
});

test('writes that wait for the start or the lease stay in order, also through a brief fence', async () => {
  const serving = new ServingMonitor({ clock: new HandClock(), phase: 'starting' });
  const ttls: unknown[] = [];
  const unread = (): never => assert.fail('nothing is read');
  const target: RequestTarget = {
    isWriting: false,
    read: unread,
    readMany: unread,
    servers: unread,
    submit: (command: Command) => void ttls.push('ttlMs' in command && command.ttlMs),
  };
  const gate = new RequestGate(serving, target, { defaultTtlMs: 0, maxValueBytes: 100 }, () => {});
  serving.expectToOpen(5_000);
  void gate.write({ ...set, ttlMs: 1 });
  serving.setAvailability({ kind: 'unavailable', reason: 'the log has a seal' });
  await turn();
  serving.setAvailability({ kind: 'electing', lease: 'confirming' });
  serving.open();
  void gate.write({ ...set, ttlMs: 2 });
  serving.update();
  void gate.write({ ...set, ttlMs: 3 });
  await turn();
  assert.deepEqual(ttls, []);
  serving.setAvailability({ kind: 'normal' });
  await turn();
  assert.deepEqual(ttls, [1, 2, 3]);
});
