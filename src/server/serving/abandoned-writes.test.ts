import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Caller, ConnectionCaller, silentLogger } from '#base';
import { HandClock, turn } from '#testing';
import { AbandonedWrites, type AbandonedWritesOptions } from './abandoned-writes.ts';

function setUp(options: Partial<AbandonedWritesOptions> = {}) {
  const clock = new HandClock();
  const defaults = { hasOtherNodes: () => true, pendingBytes: () => 0, clock, logger: silentLogger };
  const writes = new AbandonedWrites({ ...defaults, ...options });
  writes.start();
  const connect = () => new ConnectionCaller({ destroyed: false }, clock);
  /** Screens a write until it may run or is dropped. `duringHold` is called once for each hold. */
  async function fateOf(caller: Caller, duringHold = () => {}): Promise<string> {
    for (let holds = 0; ;) {
      let result: string | undefined;
      const screening = writes.screen(caller, clock.monotonicMs());
      if (!screening) return holds === 0 ? 'runs' : `runs after ${holds} holds`;
      screening.then(
        () => (result = 'again'),
        () => (result = 'dropped'),
      );
      for (await turn(3); !result; await turn(3)) {
        holds++;
        duringHold();
        clock.pass(100);
      }
      if (result === 'dropped') return result;
    }
  }
  return { clock, writes, connect, fateOf };
}

for (const [outageMs, waitedMs, fate] of [
  [1_500, 500, 'dropped'],
  [1_500, 0, 'runs'],
  [900, 500, 'runs'],
] as const)
  test(`in an election of ${outageMs} ms, the write of a client that leaves after ${waitedMs} ms ${fate}`, async () => {
    const { clock, writes, connect, fateOf } = setUp();
    const [leaving, waiting] = [connect(), connect()];
    writes.onDown();
    clock.pass(waitedMs);
    leaving.end();
    clock.pass(outageMs - waitedMs);
    writes.onUp(/* wasUnreachable */ false);
    assert.deepEqual([await fateOf(leaving), await fateOf(waiting)], [fate, 'runs']);
    assert.equal(writes.count, fate === 'dropped' ? 1 : 0);
  });

test('after a pause, the first write of an older connection waits for a disconnect behind it', async () => {
  const { clock, connect, fateOf } = setUp();
  const [leaving, waiting, idle] = [connect(), connect(), connect()];
  clock.stand(3_000);
  for (const caller of [leaving, waiting]) caller.beginWait();
  const fromBacklog = connect();
  assert.equal(await fateOf(leaving, leaving.end), 'dropped');
  assert.equal(await fateOf(fromBacklog, fromBacklog.end), 'dropped');
  assert.deepEqual([await fateOf(waiting), await fateOf(waiting)], ['runs after 1 holds', 'runs']);
  const later = connect();
  later.end();
  assert.equal(await fateOf(later), 'runs');
  clock.pass(7_000);
  idle.beginWait();
  idle.end();
  assert.equal(await fateOf(idle), 'runs');
});

test('a connection whose input has passed the hold is trusted, unless its client has left meanwhile', async () => {
  const { clock, writes, connect, fateOf } = setUp();
  const [served, leaving] = [connect(), connect()];
  assert.equal(writes.holdInput(served), undefined);
  clock.stand(3_000);
  const holds = [served, leaving].map((caller) => writes.holdInput(caller));
  assert.ok(writes.isHolding);
  leaving.end();
  clock.pass(100);
  await Promise.all(holds);
  assert.ok(!writes.isHolding);
  assert.equal(writes.holdInput(served), undefined);
  served.beginWait();
  served.end();
  assert.deepEqual([await fateOf(served), await fateOf(leaving)], ['runs', 'dropped']);
});

test('after a partition, a request and a disconnect that arrive together run only on a newer connection', async () => {
  const { clock, writes, connect, fateOf } = setUp();
  const [older, beforeOutage] = [connect(), connect()];
  beforeOutage.end();
  clock.pass(100);
  writes.onDown();
  clock.pass(2_000);
  const newer = connect();
  older.beginWait();
  for (const caller of [older, newer]) caller.end();
  writes.onUp(/* wasUnreachable */ true);
  assert.deepEqual([await fateOf(older), await fateOf(newer), await fateOf(beforeOutage)], ['dropped', 'runs', 'runs']);
});

test('a write is held while a backlog is arriving, but for a second at most', async () => {
  const { clock, connect, fateOf } = setUp();
  const [leaving, streaming] = [connect(), connect()];
  let bytes = 0;
  for (const caller of [leaving, streaming]) caller.readAhead = () => bytes;
  clock.stand(3_000);
  const receive = (): void => {
    bytes += 1_000_000;
    if (bytes === 5_000_000) leaving.end();
  };
  assert.deepEqual(
    [await fateOf(leaving, receive), await fateOf(streaming, receive)],
    ['dropped', 'runs after 10 holds'],
  );
});

test('long work is not a pause, and a node without other nodes drops nothing', async () => {
  let cpuMs = 0;
  for (const options of [{ cpuMs: () => cpuMs }, { hasOtherNodes: () => false }]) {
    const { clock, connect, fateOf } = setUp(options);
    const caller = connect();
    clock.stand(3_000);
    cpuMs += 1_500;
    caller.end();
    assert.equal(await fateOf(caller), 'runs');
  }
});

test('long after an outage, a request runs even if its disconnect is seen first', async () => {
  const { clock, writes, connect, fateOf } = setUp();
  const caller = connect();
  writes.onDown();
  clock.pass(2_000);
  writes.onUp(/* wasUnreachable */ true);
  clock.pass(60_000);
  caller.end();
  caller.beginWait();
  assert.equal(await fateOf(caller), 'runs');
});
