import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { realClock, utf8 } from '#base';
import type { EntryView, WatchedChange, WatchUpdate } from '#protocol';
import { HandClock, turn, until } from '#testing';
import { NearCache, now, type ReadResult } from './near.ts';
import { followWatch, silenceMs } from './near-watch.ts';

/** A near cache whose changes come from the test. */
class Told {
  readonly near: NearCache;
  watches = 0;
  #say: (update: WatchUpdate | Error) => void = () => {};

  constructor() {
    this.near = new NearCache({ maxBytes: 100_000 }, (near, signal) => followWatch(near, this.#watch(signal)));
  }

  async *#watch(signal: AbortSignal): AsyncGenerator<WatchUpdate> {
    this.watches++;
    signal.addEventListener('abort', () => this.#say(new Error('over')), { once: true });
    for (;;) {
      const update = await new Promise<WatchUpdate | Error>((resolve) => {
        this.#say = resolve;
      });
      if (update instanceof Error) throw update;
      yield update;
    }
  }

  /** Starts the watch. */
  async begin(): Promise<this> {
    await this.read('other', undefined);
    await this.tell();
    return this;
  }

  async tell(kind?: WatchedChange['kind'], key = '', revision = 0): Promise<void> {
    const changes = kind ? [{ kind, key: utf8(key), revision, position: 'p' }] : [];
    this.#say({ changes, position: 'p', hasGap: false });
    await turn();
  }

  async say(update: WatchUpdate | Error): Promise<void> {
    this.#say(update);
    await turn();
  }

  read(key: string, revision: number | undefined, ttlMs?: number): Promise<EntryView | undefined> {
    const entry = revision === undefined ? undefined : { value: Buffer.from('v'), revision, ttlMs };
    return this.near.fill(key, async () => ({ entry, keep: true }));
  }

  revision(key: string): number | undefined {
    return this.near.find(key)?.revision;
  }
}

test('a read value is cached until it changes, but only after the watch has started', async () => {
  const told = new Told();
  await told.read('a', 1);
  assert.equal(told.revision('a'), undefined);
  await told.tell();
  await told.read('a', 1);
  assert.equal(told.revision('a'), 1);
  await told.tell('set', 'b', 2);
  await told.tell('set', 'a', 1);
  assert.equal(told.revision('a'), 1, 'it was read after that change');
  await told.tell('set', 'a', 3);
  assert.equal(told.revision('a'), undefined);
  for (const kind of ['delete', 'touch'] as const) {
    await told.read('a', 4);
    await told.tell(kind, 'a', 5);
    assert.equal(told.revision('a'), undefined, kind);
  }
  for (const kind of ['expired', 'evicted'] as const) {
    await told.read('a', 6);
    await told.tell(kind, 'a', 5);
    assert.equal(told.revision('a'), 6, 'an entry before it went');
    await told.tell(kind, 'a', 6);
    assert.equal(told.revision('a'), undefined, kind);
  }
  await told.read('a', 7);
  await told.tell('clear');
  assert.equal(told.revision('a'), undefined);
  await told.read('a', 7);
  await told.say({ changes: [], position: 'p', hasGap: true });
  assert.equal(told.revision('a'), undefined);
  told.near.stop();
});

test('a change during a read invalidates its result, unless the read has already seen it', async () => {
  const told = await new Told().begin();
  for (const [found, isKept] of [
    [3, false],
    [4, true],
    [5, true],
  ] as const) {
    let answer = (_: ReadResult): void => {};
    const reading = told.near.fill(
      'a',
      () =>
        new Promise((resolve) => {
          answer = resolve;
        }),
    );
    await told.tell('set', 'a', 4);
    answer({ entry: { value: Buffer.from('v'), revision: found, ttlMs: undefined }, keep: true });
    await reading;
    assert.equal(told.revision('a'), isKept ? found : undefined);
  }
  told.near.stop();
});

test('a client does not read cached values that it is writing, nor values from before the write', async () => {
  const told = await new Told().begin();
  await told.read('a', 1);
  let answer = (_: ReadResult): void => {};
  const reading = told.near.fill(
    'a',
    () =>
      new Promise((resolve) => {
        answer = resolve;
      }),
  );
  const done = told.near.beginWrite([utf8('a')]);
  assert.equal(told.revision('a'), undefined);
  await told.read('a', 1);
  done();
  answer({ entry: { value: Buffer.from('v'), revision: 1, ttlMs: undefined }, keep: true });
  await reading;
  assert.equal(told.revision('a'), undefined);
  await told.read('a', 2);
  assert.equal(told.revision('a'), 2);
  told.near.stop();
});

function advanceRealClock({ mock }: TestContext, aheadMs: () => number): void {
  for (const name of ['monotonicMs', 'wallMs'] as const) {
    const now = realClock[name];
    mock.method(realClock, name, () => now() + aheadMs());
  }
}

test('if Date is replaced and does not advance, an old value does not look fresh', async (context) => {
  let aheadMs = 0;
  advanceRealClock(context, () => aheadMs);
  const frozenMs = Date.now();
  context.mock.method(Date, 'now', () => frozenMs);
  const told = await new Told().begin();
  await told.read('a', 1);
  assert.equal(told.revision('a'), 1);
  await turn();
  aheadMs += silenceMs;
  assert.equal(told.revision('a'), undefined);
  told.near.stop();
});

test('there are no hits if the server is silent, the watch is lost or the cache has ended', async (context) => {
  let aheadMs = 0;
  advanceRealClock(context, () => aheadMs);
  const told = await new Told().begin();
  await told.read('a', 1);
  await told.read('short', 1, 60_000);
  assert.deepEqual([told.revision('a'), told.revision('short')], [1, 1]);
  await turn();
  aheadMs += silenceMs;
  assert.equal(told.revision('a'), undefined);
  await told.tell();
  assert.equal(told.revision('a'), undefined, 'more may have to be heard');
  await told.read('a', 1);
  await told.read('short', 1, 60_000);
  await turn();
  aheadMs += 60_000;
  await told.tell();
  await told.read('a', 1);
  await told.read('short', 1, 1_000);
  await turn();
  aheadMs += 1_000;
  assert.deepEqual([told.revision('a'), told.revision('short')], [1, undefined]);
  await told.say(new Error('lost'));
  assert.equal(told.revision('a'), undefined);
  await until('it watches again', () => told.watches === 2);
  await told.tell();
  await told.read('a', 1);
  assert.equal(told.revision('a'), 1);
  told.near.stop();
  assert.equal(told.revision('a'), undefined);
});

test('after a pause of the process or machine, the next hit detects it; in a burst at the level local, after at most 63 hits', async () => {
  const gaps: Record<string, (clock: HandClock) => void> = {
    stopped: (clock) => clock.pass(1_000),
    // The monotonic clock does not advance in this time.
    slept: (clock) => {
      clock.wallAheadMs += 1_000;
    },
  };
  for (const [gap, pass] of Object.entries(gaps))
    for (const [level, max] of [
      ['lease', 0],
      ['local', 63],
    ] as const) {
      const clock = new HandClock();
      const follow = async (one: NearCache, signal: AbortSignal): Promise<void> => {
        one.extend(now(clock), 1_000);
        await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
      };
      const near = new NearCache({ maxBytes: 100_000, level }, follow, clock);
      const fill = (): Promise<unknown> =>
        near.fill('a', async () => ({ entry: { value: Buffer.from('v'), revision: 1, ttlMs: undefined }, keep: true }));
      await fill();
      await fill();
      for (let i = 0; i < 1_000; i++) assert.ok(near.getValue('a'));
      pass(clock);
      let hits = 0;
      while (hits <= max && near.getValue('a')) hits++;
      assert.ok(hits <= max, `${hits} at the level ${level}, ${gap}`);
      near.stop();
    }
});
