import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import type { Frame } from './redis-frame.ts';
import { Lane } from './redis-lane.ts';
import { Outbox } from './redis-outbox.ts';

const kibibyte = 1_024;
const largeMessage = new Uint8Array(4_096 * kibibyte);

/** An outbox whose peers receive nothing until the test delivers it. */
function setUp(peers: readonly string[], maxQueueBytes = Number.POSITIVE_INFINITY) {
  const sent: { readonly to: string; readonly frame: Frame }[] = [];
  const counts = { overflows: 0 };
  const outbox = new Outbox({
    instance: 'self',
    maxQueueBytes,
    clock: new HandClock(),
    publish: (to, frame) => sent.push({ to, frame }),
    onOverflow: () => counts.overflows++,
  });
  for (const peer of peers) outbox.add(peer);
  /** Delivers the frames until the outbox sends no more. Acknowledges probes unless `losesProbes` is set. */
  const deliver = ({ losesProbes = false } = {}): void => {
    for (let next = sent.shift(); next; next = sent.shift()) {
      const { to, frame } = next;
      if (frame.kind === 'shared') outbox.observe('self', frame);
      if (frame.kind === 'probe' && !losesProbes)
        for (const peer of to === 'all' ? peers : [to]) outbox.acknowledge(peer, frame.position);
    }
  };
  const sentBytes = (peer?: string): number =>
    sent.reduce((sum, { to, frame }) => sum + ('bytes' in frame && (peer ?? to) === to ? frame.bytes.length : 0), 0);
  return { outbox, sent, counts, deliver, sentBytes };
}

test('each message that a full queue drops is reported, so that the peers can repair the loss', () => {
  const message = largeMessage.subarray(0, 200 * kibibyte);
  for (const route of ['shared', 'lanes', 'direct']) {
    const { outbox, counts, deliver } = setUp(['a'], 1_000 * kibibyte);
    // An unknown subscriber moves the broadcasts to a lane for each peer.
    if (route === 'lanes') outbox.subscribers = 3;
    const send = (): void =>
      route === 'direct' ? outbox.send('a', message, /* isUrgent */ false) : outbox.broadcast(message);
    for (let i = 0; i < 20; i++) send();
    const { overflows } = counts;
    assert.ok(overflows >= 8 && overflows <= 14, `${route}: ${overflows} messages were dropped`);
    deliver();
    for (let i = 0; i < 5; i++) send();
    assert.equal(counts.overflows, overflows, route);
  }
});

test('a transfer continues after its probes were lost', () => {
  for (const isBroadcast of [true, false]) {
    const { outbox, deliver } = setUp(['a', 'b']);
    if (isBroadcast) outbox.broadcast(largeMessage);
    else outbox.send('a', largeMessage, /* isUrgent */ false);
    deliver({ losesProbes: true });
    assert.equal(outbox.isEmpty, false);
    outbox.tick();
    deliver();
    assert.equal(outbox.isEmpty, true);
  }
});

test('broadcasts continue as soon as the peer that held them up is removed', () => {
  const { outbox, deliver } = setUp(['a']);
  outbox.add('silent');
  outbox.broadcast(largeMessage);
  deliver();
  assert.equal(outbox.isEmpty, false);
  outbox.remove('silent');
  deliver();
  assert.equal(outbox.isEmpty, true);
});

test('all lanes share one pool, which does not wait for stalled peers', () => {
  const peers = Array.from({ length: 15 }, (_, at) => `n${at}`);
  const { outbox, sent, sentBytes } = setUp(peers);
  for (const peer of peers.slice(0, -1)) outbox.send(peer, largeMessage, /* isUrgent */ false);
  // With 16 members, the pool has 128 KiB, and each window 8 KiB.
  assert.ok(sentBytes() >= 128 * kibibyte && sentBytes() <= (128 + 15 * 8) * kibibyte, `${sentBytes()} bytes`);
  outbox.tick();
  sent.length = 0;
  outbox.tick();
  assert.ok(sentBytes() > 0);
  assert.equal(sentBytes('n0'), 0);
});

test('a lane keeps urgent messages in order, behind a partly sent message and ahead of the others', () => {
  const sizes: number[] = [];
  const lane = new Lane(Number.POSITIVE_INFINITY, (frame) => 'size' in frame && sizes.push(frame.size));
  const reserve = (size: number) => lane.reserve(new Uint8Array(size), 'direct')!;
  const drain = (windowBytes: number): void => lane.drain({ windowBytes, partBytes: 100, probeBytes: 1_000 });
  for (const size of [200, 1]) lane.add(reserve(size));
  drain(100);
  for (const size of [2, 3]) lane.addUrgent(reserve(size));
  drain(200);
  lane.addUrgent(reserve(4));
  drain(1_000);
  assert.deepEqual(sizes, [200, 200, 2, 3, 4, 1]);
});

test('a lane is stalled after two ticks with an unanswered probe, until the next acknowledgment', () => {
  const frames: Frame[] = [];
  const lane = new Lane(Number.POSITIVE_INFINITY, (frame) => frames.push(frame));
  const stalledAfterTick = (): boolean => {
    lane.tick();
    return lane.isStalled;
  };
  assert.deepEqual([stalledAfterTick(), stalledAfterTick(), frames], [false, false, []]);
  // The headers of small messages fill the window too.
  for (let i = 0; i < 5; i++) lane.add(lane.reserve(new Uint8Array(1), 'direct')!);
  lane.drain({ windowBytes: 100, partBytes: 100, probeBytes: 1_000 });
  assert.deepEqual(
    frames.map(({ kind }) => kind),
    ['direct', 'direct', 'probe'],
  );
  assert.deepEqual([stalledAfterTick(), stalledAfterTick()], [false, true]);
  lane.acknowledge(lane.unacknowledgedBytes);
  assert.equal(lane.isStalled, false);
});
