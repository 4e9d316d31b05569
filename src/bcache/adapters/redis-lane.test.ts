import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { decodeFrame, encodeFrame, type Frame } from './redis-frame.ts';
import { Assembler, Lane } from './redis-lane.ts';

const pace = { windowBytes: (2 << 20) + 1_000, partBytes: 1 << 18, probeBytes: 1 << 19 };
const instance = '0123456789abcdef';

test('frames keep their encoding, and truncated headers are invalid', () => {
  const frames: [Frame, string][] = [
    [
      { kind: 'hello', member: { id: 'a', address: '', protocol: 6, startedMs: 2 }, database: 3 },
      `0107${instance}000000000002060000000361`,
    ],
    [{ kind: 'join', member: { id: 'a', address: '', protocol: 4, startedMs: 2 } }, `0100${instance}0000000000020461`],
    [{ kind: 'leave' }, `0102${instance}`],
    [
      { kind: 'shared', position: 1, size: 3, offset: 2, bytes: Buffer.of() },
      `0104${instance}0000000000010000000300000002`,
    ],
    [{ kind: 'ack', position: 7 }, `0106${instance}000000000007`],
  ];
  for (const [frame, hex] of frames) {
    const bytes = encodeFrame(instance, frame);
    assert.deepEqual([bytes.toString('hex'), decodeFrame(bytes)], [hex, frame]);
    for (let end = 0; end < bytes.length; end++) assert.equal(decodeFrame(bytes.subarray(0, end)), undefined);
  }
});

test('a lane pauses without acknowledgments, and recovers from lost frames without mixing messages', () => {
  const frames: Frame[] = [];
  const lane = new Lane(0, (frame) => frames.push(frame));
  const messages = Array.from({ length: 3 }, () => randomBytes(1 << 20));
  for (const message of messages) {
    const reserved = lane.reserve(message, 'direct');
    assert.ok(reserved);
    lane.add(reserved);
  }
  lane.drain(pace);
  const parts = frames.splice(0).filter((frame) => 'bytes' in frame);
  assert.equal(parts.length, 8);
  // The end of the first message, the start of the second and all probes are lost.
  frames.push(...parts.slice(0, 2), ...parts.slice(6));
  lane.tick();
  const assembler = new Assembler();
  const received: (Uint8Array | undefined)[] = [];
  for (const frame of frames) {
    if (frame.kind === 'probe') lane.acknowledge(frame.position);
    lane.drain(pace);
    if ('bytes' in frame) received.push(assembler.add(instance, frame));
  }
  assert.deepEqual(
    received.flatMap((whole) => (whole ? [messages[2]!.equals(whole)] : [])),
    [true],
  );
});

test('a part that extends beyond its message is invalid', () => {
  const part = { kind: 'direct', position: 0, size: 3, offset: 2, bytes: Buffer.of(1, 2) } as const;
  assert.equal(decodeFrame(encodeFrame(instance, part)), undefined);
});

test('a lane ignores the acknowledgment of data that it has not sent', () => {
  const lane = new Lane(0, () => {});
  lane.add(lane.reserve(new Uint8Array(3 << 20), 'direct')!);
  lane.drain(pace);
  lane.acknowledge(1 << 30);
  lane.drain(pace);
  assert.equal(lane.isEmpty, false);
});

test('a full lane accepts only eight more large messages', () => {
  const lane = new Lane(0, () => {});
  const message = new Uint8Array(3 << 20);
  const accepted = Array.from({ length: 20 }, () => lane.reserve(message, 'direct')).filter(Boolean);
  assert.equal(accepted.length, 1 + 8);
});

test('a lane that is full of broadcasts still accepts messages for its peer', () => {
  const lane = new Lane(0, () => {});
  const accepted = (['broadcast', 'broadcast', 'direct'] as const).map((kind) => lane.reserve(new Uint8Array(1), kind));
  assert.deepEqual(accepted.map(Boolean), [true, false, true]);
});
