import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { HandClock, passUntil, turn } from '#testing';
import type { Namespace } from '../api/namespace.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';
import type { SpaceMode } from '../core/memory/space.ts';
import { MessageType } from '../core/replication/message.ts';
import type { CacheOptions } from '../options.ts';
import { closeAll, local } from '../test/local.ts';
import { MapStore } from '../test/map-store.ts';

/** Starts a filler `f`, a writer `w` and a third node `t`. The link `fw` carries the messages from `f` to `w`. */
async function startPool(context: TestContext, mode: SpaceMode, options: CacheOptions = {}) {
  const hub = new MemoryHub();
  const deliver = hub.deliver.bind(hub);
  const held = new Map<string, Uint8Array[]>();
  hub.deliver = (from, to, bytes) => void (held.get(from + to)?.push(bytes.slice()) ?? deliver(from, to, bytes));
  const clocks = { f: new HandClock(), w: new HandClock(), t: new HandClock() };
  const caches = await Promise.all(
    Object.entries(clocks).map(([id, clock]) => createCache<string>({ ...options, clock, bus: hub.bus(id) })),
  );
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  const nodes = caches.map((cache) => cache.namespace('rows', { mode }));
  const [f, w, t] = nodes as [Namespace<string>, Namespace<string>, Namespace<string>];
  const hold = (...links: string[]): void => {
    for (const link of links) held.set(link, held.get(link) ?? []);
  };
  const release = async (...links: string[]): Promise<void> => {
    for (const link of links.length > 0 ? links : [...held.keys()]) {
      const messages = held.get(link)!;
      held.delete(link);
      for (const bytes of messages) deliver(link[0]!, link[1]!, bytes);
    }
    await turn(10);
  };
  /** Starts a fill of `k` on `f`, and holds its links while its stamp moves ahead. The result ends the fill. */
  const beginFill = async (aheadMs = 200): Promise<() => Promise<void>> => {
    clocks.f.stand(aheadMs);
    const query = Promise.withResolvers<string>();
    const filler = (): Promise<string> => {
      hold('fw', 'ft', 'wf', 'tf');
      return query.promise;
    };
    const fill = f.getOrSet('k', filler, { tags: ['tag'] });
    await turn(10);
    return async () => {
      query.resolve('old');
      await fill;
      await turn(10);
    };
  };
  await turn(10);
  const values = (): string => nodes.map((node) => node.get('k') ?? '-').join('');
  return { hub, caches, clocks, f, w, t, hold, release, beginFill, values };
}

const deletions: Readonly<Record<string, (rows: Namespace<string>) => unknown>> = {
  delete: (rows) => rows.delete('k'),
  invalidateTags: (rows) => rows.invalidateTags('tag'),
  deletePrefix: (rows) => rows.deletePrefix('k'),
  clear: (rows) => rows.clear(),
};

for (const mode of ['replicate', 'invalidate'] as const) {
  for (const [method, remove] of Object.entries(deletions)) {
    test(`${method} removes a fill with a higher stamp that has ended before it arrives (${mode})`, async (context) => {
      const { w, beginFill, release, values } = await startPool(context, mode);
      const endFill = await beginFill();
      remove(w);
      await endFill();
      assert.equal(values(), 'old--');
      await release();
      assert.equal(values(), '---');
    });

    test(`${method} drops a marked value, whether it arrives before or after the set (${mode})`, async (context) => {
      for (const arrivesFirst of [true, false]) {
        const { clocks, f, w, hold, release, values } = await startPool(context, mode);
        hold('fw', 'ft', 'wf', 'tf');
        clocks.f.stand(200);
        const since = f.mark();
        remove(w);
        await turn(10);
        if (arrivesFirst) await release('wf');
        f.set('k', 'old', { tags: ['tag'], since });
        assert.equal(values(), arrivesFirst ? '---' : 'old--');
        await release();
        assert.equal(values(), '---');
      }
    });

    test(`${method} stops a running fill, although an earlier one has a higher stamp (${mode})`, async (context) => {
      const { clocks, w, t, hold, beginFill, release, values } = await startPool(context, mode);
      hold('tw');
      clocks.t.stand(100);
      remove(t);
      await turn(10);
      const endFill = await beginFill();
      remove(w);
      await turn(10);
      await release('wf');
      await endFill();
      assert.equal(values(), '---');
    });
  }

  test(`a withdrawal removes the fill from the store (${mode})`, async (context) => {
    const store = new MapStore();
    const { caches, w, beginFill, release } = await startPool(context, mode, { store });
    const endFill = await beginFill();
    w.invalidateTags('tag');
    await endFill();
    await release();
    await Promise.all(caches.map((cache) => cache.flush()));
    const { cache: restarted } = await local({ store });
    assert.equal(await restarted.namespace('rows').async.get('k'), undefined);
    await closeAll([restarted]);
  });

  test(`a value that the filling node has set is not withdrawn (${mode})`, async (context) => {
    const { f, w, beginFill, release } = await startPool(context, mode);
    const endFill = await beginFill();
    w.invalidateTags('tag');
    await endFill();
    f.set('k', 'new', { tags: ['tag'] }).touch('k', '1h');
    await release();
    assert.equal(f.get('k'), 'new');
  });

  test(`a fill that began over 500 ms after the deletion stays (${mode})`, async (context) => {
    const { f, w, beginFill, release } = await startPool(context, mode);
    const endFill = await beginFill(501);
    w.delete('k');
    await endFill();
    await release();
    assert.equal(f.get('k'), 'old');
  });
}

test("a peer's touch does not revive a withdrawn fill", async (context) => {
  const { clocks, w, t, hold, beginFill, release, values } = await startPool(context, 'replicate');
  const endFill = await beginFill();
  hold('wt');
  w.delete('k');
  await endFill();
  await release('ft');
  hold('ft');
  await release('wf');
  clocks.t.stand(10);
  assert.equal(t.touch('k', '1h'), true);
  await release();
  assert.equal(values(), '---');
});

test('a flush is confirmed only when a third node has the withdrawal', async (context) => {
  const { caches, clocks, w, hold, beginFill, release, values } = await startPool(context, 'replicate');
  const endFill = await beginFill();
  w.delete('k');
  await endFill();
  await release('ft');
  hold('ft');
  let result: unknown[] | undefined;
  void caches[1]!.flush({ peers: true }).then((isConfirmed) => {
    result = [isConfirmed, values()];
  });
  await turn(10);
  await release('fw', 'wf', 'tf');
  await passUntil(clocks.w, 'the flush has ended', () => result !== undefined, { stepMs: 5 });
  assert.deepEqual(result, [true, '---']);
});

test('a flush is confirmed only when its own node has the withdrawal', async (context) => {
  const { hub, caches, clocks, w, beginFill, release, values } = await startPool(context, 'replicate');
  const endFill = await beginFill();
  w.delete('k');
  await endFill();
  await release('ft', 'fw');
  const deliver = hub.deliver.bind(hub);
  hub.deliver = (from, to, bytes) => {
    if (to !== 'w' || bytes[0] !== MessageType.updates) deliver(from, to, bytes);
  };
  let isConfirmed: boolean | undefined;
  void caches[1]!.flush({ peers: true, timeout: 100 }).then((result) => {
    isConfirmed = result;
  });
  await release();
  await passUntil(clocks.w, 'the flush has ended', () => isConfirmed !== undefined, { stepMs: 5 });
  assert.deepEqual([isConfirmed, values()], [false, '-old-']);
});

test("in invalidate mode, a flush is confirmed after a read of a peer's fill from the store", async (context) => {
  const { caches, f, w } = await startPool(context, 'invalidate', { store: new MapStore() });
  f.delete('other');
  await f.getOrSet('k', () => 'row');
  await caches[0]!.flush();
  assert.equal(await w.async.get('k'), 'row');
  assert.equal(await caches[1]!.flush({ peers: true }), true);
});

test('in invalidate mode, a withdrawal spares the value of a peer, but hides the stored fill from it', async (context) => {
  const store = new MapStore();
  const { caches, clocks, w, t, hold, beginFill, release } = await startPool(context, 'invalidate', { store });
  await t.getOrSet('k', () => 'own');
  await caches[2]!.flush();
  store.data.clear();
  clocks.w.stand(10);
  const endFill = await beginFill();
  hold('wt');
  w.delete('k');
  await turn(10);
  await endFill();
  const withFill = [...store.data];
  await release('wf');
  await caches[0]!.flush();
  await release('ft');
  assert.equal(t.get('k'), 'own');
  await release('wt');
  // The store is still as it was before the withdrawal.
  for (const [key, text] of withFill) store.data.set(key, text);
  assert.equal(await t.async.get('k'), undefined);
});

test("a deletion drops a marked value, although a peer's later value hides the deletion", async (context) => {
  const { clocks, f, w, t, hold, release } = await startPool(context, 'replicate');
  hold('wf', 'wt');
  w.delete('k');
  clocks.t.stand(100);
  t.set('k', 'new');
  await turn(10);
  const since = f.mark();
  await release('wf');
  assert.equal(f.set('k', 'old', { since }).get('k'), 'new');
});
