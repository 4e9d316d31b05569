/** What a link tells the stall detector, and when it avoids its server. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { realClock } from '#base';
import { CallError, type CallLimits, type ClientSession, Status } from '#grpc/client';
import { cacheService, cacheServiceV1, errorMetadata, grpcEmpty, v1GetRequest } from '#protocol';
import { turn } from '#testing';
import { resolveOptions } from '../options/options.ts';
import { Caller } from './caller.ts';
import { Channel } from './channel.ts';
import { type AttemptOptions, Link } from './link.ts';
import { StallDetector } from './stall-detector.ts';

interface PendingCall extends CallLimits {
  /** Ends the call with an empty response, or with the server's error of this code. */
  reply(code?: string): Promise<void>;
  move(): void;
}

function setUp(t: TestContext) {
  const state = { nowMs: 1_000, isConnected: true, watches: 0, recoveries: 0 };
  const pending = new Set<PendingCall>();
  const start = (...[, limits, listener]: Parameters<ClientSession['start']>) => {
    const end = (error?: CallError): Promise<void> => {
      pending.delete(call);
      if (!error) listener.message(Buffer.alloc(0));
      listener.end(error);
      return turn(1);
    };
    const call: PendingCall = {
      ...limits,
      reply: (code) => end(code ? new CallError(Status.unknown, code, { trailers: [errorMetadata, code] }) : undefined),
      move: () => void end(new CallError(Status.deadlineExceeded, 'expired')),
    };
    pending.add(call);
    return { send() {} };
  };
  const session = {
    start,
    uploadMs: 0,
    movableCalls: () => [...pending].filter(({ isMovable }) => isMovable).values(),
  };
  t.mock.getter(Channel.prototype, 'session', () => (state.isConnected ? session : undefined));
  t.mock.method(realClock, 'monotonicMs', () => state.nowMs);
  const stalls = { watch: () => state.watches++, onRecovery: () => state.recoveries++ };
  const link = new Link('server:1', { tls: undefined, token: undefined }, stalls as unknown as StallDetector<Link>);
  const limit = { deadlineMs: Number.POSITIVE_INFINITY, signal: undefined, isMovable: true };
  const newest = (): PendingCall => [...pending].at(-1)!;
  const call = (options: Partial<AttemptOptions> = {}): PendingCall => {
    const request = v1GetRequest(new Uint8Array(1), undefined);
    link.call(cacheServiceV1.get, request, { ...limit, needsLeader: true, ...options }).catch(() => {});
    return newest();
  };
  const listServers = (): PendingCall => {
    void link.call(cacheService.getServers, grpcEmpty(), limit);
    return newest();
  };
  const counts = (): number[] => [link.activity().replies, link.activity().progress];
  return { link, state, pending, newest, call, listServers, counts };
}

test('a reply is progress only if it shows that the waiting calls can be served', async (t) => {
  const { call, listServers, counts } = setUp(t);
  const read = call();
  await call({ isWrite: true }).reply();
  await listServers().reply();
  await call().reply('no-leader');
  call().move();
  await turn(1);
  assert.deepEqual(counts(), [3, 0]);
  await read.reply();
  await call({ isWrite: true }).reply('precondition-failed');
  await listServers().reply();
  assert.deepEqual(counts(), [6, 3]);
});

test('the reply time comes from calls that need a leader', async (t) => {
  const { link, state, call, listServers } = setUp(t);
  const read = call();
  state.nowMs += 400;
  await read.reply();
  await listServers().reply();
  assert.equal(link.activity().replyMs, 400);
});

test('a link waits for movable calls and overdue messages, but not without a connection', (t) => {
  const { link, state, call } = setUp(t);
  const waiting = (): unknown[] => [link.activity().isWaiting, state.watches];
  call({ isMovable: false });
  assert.deepEqual(waiting(), [false, 0]);
  const onMessage = link.expectMessage();
  assert.deepEqual(waiting(), [true, 1]);
  onMessage();
  assert.deepEqual(waiting(), [false, 1]);
  call();
  assert.deepEqual(waiting(), [true, 2]);
  link.expectMessage();
  state.isConnected = false;
  assert.equal(link.activity().isWaiting, false);
});

test('a stalled server keeps the calls that cannot be repeated, and its writes while it completes others', async (t) => {
  const { link, state, pending, call, listServers } = setUp(t);
  const [pinned, write] = [call({ isMovable: false }), call({ isWrite: true }), call({ isWrite: true }), call()];
  await call({ isWrite: true }).reply();
  const { moving } = link;
  state.nowMs += 199;
  link.moveCalls();
  assert.deepEqual([pending.size, moving.aborted, link.moving.aborted], [3, true, false]);
  await turn(1);
  await write.reply();
  await listServers().reply();
  assert.equal(link.isDown, true);
  state.nowMs += 200;
  link.moveCalls();
  assert.deepEqual([...pending], [pinned]);
  await turn(1);
  await call().reply();
  assert.equal(link.isDown, false);
});

test('an avoided server gets one probe at a time, with a growing pause, until it serves or rejects one', async (t) => {
  const { link, state, pending, newest } = setUp(t);
  const probesAfter = (ms: number): number => {
    state.nowMs += ms;
    link.probeIfDue();
    return pending.size;
  };
  assert.equal(probesAfter(0), 0);
  for (const lastReply of [undefined, 'bad-argument']) {
    link.moveCalls();
    assert.deepEqual([probesAfter(249), probesAfter(1), probesAfter(2_000)], [0, 1, 1]);
    await newest().reply('no-leader');
    assert.deepEqual([link.isDown, probesAfter(499), probesAfter(1)], [true, 0, 1]);
    await newest().reply(lastReply);
    assert.equal(link.isDown, false);
  }
  assert.equal(state.recoveries, 2);
});

test('a retry counts as moved after its server has stalled, but not after an ordinary error', async (t) => {
  const { newest } = setUp(t);
  const addresses = ['a:1', 'b:1', 'c:1', 'd:1'];
  const caller = new Caller(resolveOptions({ address: addresses, discover: false }));
  t.after(() => caller.close());
  t.mock.method(caller, 'refresh', async () => {});
  t.mock.method(StallDetector.prototype, 'watch', () => {});
  const attempts = t.mock.method(Link.prototype, 'call');
  const request = v1GetRequest(new Uint8Array(1), undefined);
  const result = caller.call(cacheServiceV1.get, request, 'any', 'stamped', caller.limit({}, /* needsLeader */ true));
  await newest().reply('no-leader');
  assert.equal(newest().hasMoved, false);
  (attempts.mock.calls[1]!.this as Link).moveCalls();
  await turn(1);
  assert.equal(newest().hasMoved, true);
  await newest().reply('no-leader');
  assert.equal(newest().hasMoved, true);
  await newest().reply();
  await result;
});
