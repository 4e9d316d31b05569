import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { maxBatchCalls } from '@dcache/protocol';
import { DcacheError } from '@dcache/protocol/commands';
import { slotOf } from '@dcache/redis';
import { HandClock } from '@dcache/testing';
import { positionOf, stampOfStep } from '../group/step-stamp.js';
import { isCompanionKey } from './names.js';
import { EngineSessions } from './sessions.js';

const ttlMs = 300_000;
const key = utf8('key');
const stamp = (session: number, sequence: number, lowestUnanswered = sequence) => ({
  session,
  sequence,
  lowestUnanswered,
});

/** The engine's clock is an hour ahead of the node's. */
function setUp(claim: () => number = () => 1) {
  const clock = new HandClock();
  const engineNowMs = (): number => clock.wallMs() + 3_600_000;
  const link = {
    isCluster: true,
    isAvailable: (recordKey: Uint8Array) => slotOf(recordKey) < 1_000,
    read: async () => [utf8(`${Math.floor(engineNowMs() / 1_000)}`)],
    runScript: async () => claim(),
  };
  return { clock, engineNowMs, sessions: new EngineSessions(link, clock), other: new EngineSessions(link, clock) };
}

test("every node derives the same end from a session's ID, also days later", async () => {
  const { clock, engineNowMs, sessions, other } = setUp();
  const session = await sessions.open(ttlMs);
  const record = sessions.recordOf(stamp(session, 1), key);
  assert.ok(Number.isSafeInteger(session));
  assert.ok(record.endMs > engineNowMs() + ttlMs && record.endMs < engineNowMs() + 2 * ttlMs);
  assert.deepEqual([slotOf(record.key), isCompanionKey(record.key)], [slotOf(key), true]);
  clock.pass(10 * 86_400_000);
  assert.deepEqual(other.recordOf(stamp(session, 1), key), record);
});

test('an ID that is in use is not chosen, and a full engine still opens a session', async () => {
  const replies = [0, 0, 1];
  await setUp(() => replies.shift()!).sessions.open(ttlMs);
  assert.deepEqual(replies, []);
  const full = setUp(() => {
    throw new DcacheError('full', 'the engine is full');
  });
  assert.ok((await full.sessions.open(ttlMs)) > 0);
});

test('near its end, a session is renewed only by a write that follows a reply from this node', async () => {
  const { clock, sessions } = setUp();
  const session = await sessions.open(ttlMs);
  const renewals = (...stamps: readonly (readonly [number, number])[]): boolean[] =>
    stamps.map(([sequence, lowest]) => sessions.shouldRenew(stamp(session, sequence, lowest)));
  assert.deepEqual(renewals([1, 1], [2, 2]), [false, false]);
  clock.pass(ttlMs + 20_000);
  // Writes 11 to 13 were in flight on another node, so the client could not move them to a new session.
  assert.deepEqual(renewals([12, 11], [11, 11], [13, 11], [14, 14]), [false, false, false, true]);
});

test('the writes of a batch have positions between the previous and the next write', () => {
  const positions = [0, maxBatchCalls - 1].map((at) => positionOf(stampOfStep(stamp(1, 5), at).sequence));
  assert.ok(positionOf(4) < positions[0]! && positions[0]! < positions[1]! && positions[1]! < positionOf(6));
});
