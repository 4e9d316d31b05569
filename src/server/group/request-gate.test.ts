import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Clock, systemClock } from '#base';
import { type Command, CommandType, type Found, ReplyType } from '#protocol';
import type { WriteReceiver } from '#protocol/commands';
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
  const gate = new RequestGate(target, { defaultTtlMs: 500, maxValueBytes: 100 }, (isHit) => hits.push(isHit));
  await assert.rejects(gate.write(set), { code: 'no-leader' });
  gate.open();
  const [write, read] = [gate.write(set), gate.read(key)];
  gate.close();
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
    const gate = new RequestGate({ read } as RequestTarget, { defaultTtlMs: 0, maxValueBytes: 100 }, () => {});
    gate.holdUntilOpen(clock, 5_000);
    const outcome = gate.read(key).catch(({ code }) => code);
    clock.pass(startMs);
    await turn();
    gate.open();
    assert.deepEqual([await outcome, waitedMs], startMs < 5_000 ? [undefined, [startMs]] : ['no-leader', []]);
    assert.equal(clock.pendingTimers, 0);
  }
});

test('a starting node that is suspended rejects requests immediately', async () => {
  const gate = new RequestGate({} as RequestTarget, { defaultTtlMs: 0, maxValueBytes: 100 }, () => {});
  gate.holdUntilOpen(new HandClock(), 5_000);
  gate.suspend('this node is a standby');
  const outcome = gate.read(key).catch(({ code }) => code);
  assert.equal(await Promise.race([outcome, turn().then(() => 'still waiting')]), 'no-leader');
});
