import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, type Item, item, noBytes, utf8 } from '#base';
import {
  CommandType,
  contentTypeOf,
  DcacheError,
  encodeLogEntry,
  type ItemsOperation,
  ItemsOperationType,
  ReadLevel,
  UpdateType,
} from '#protocol';
import { NotAppendedError } from '#protocol/commands';
import { asValue } from '#state';
import { Store } from '#store';
import { turn, until } from '#testing';
import { make, set } from '../test/router.ts';

test('a linearizable read waits for a barrier and then sees everything that was applied meanwhile', async () => {
  const { log, router } = make();
  log.onBarrier = () => {
    log.machine.apply({ data: encodeLogEntry({ stampMs: 1, commands: [set('a', 'new')] }).slice() });
  };
  const found = await router.read(utf8('a'));
  assert.equal(found && fromUtf8(found.value), 'new');
  assert.equal(log.barriers, 1);
});

test('a local read needs no barrier, and hides entries that have expired by this node’s clock', async () => {
  const { log, clock, time, router } = make();
  const stampMs = clock.wallMs();
  time.observe(stampMs);
  log.machine.apply({ data: encodeLogEntry({ stampMs, commands: [set('a', '1', 1_000), set('b', '2')] }).slice() });
  const local = { level: ReadLevel.local };
  clock.pass(999);
  assert.ok(await router.read(utf8('a'), local));
  clock.pass(1);
  assert.equal(await router.read(utf8('a'), local), undefined);
  assert.ok(await router.read(utf8('b'), local));
});

test('a read that finds an expired entry first makes log time pass, so that every replica expires the entry', async () => {
  const { log, clock, time, router } = make();
  const stampMs = clock.wallMs();
  time.observe(stampMs);
  log.machine.apply({ data: encodeLogEntry({ stampMs, commands: [set('a', '1', 1_000), set('b', '2')] }).slice() });
  clock.pass(999);
  assert.ok(await router.read(utf8('a')));
  assert.equal(log.appended, 0);
  clock.pass(1);
  const found = await Promise.all([router.read(utf8('a')), router.read(utf8('a'), { level: ReadLevel.lease })]);
  assert.deepEqual(found, [undefined, undefined]);
  assert.equal(log.appended, 1, 'one entry for both');
  assert.equal(log.machine.stampMs, stampMs + 1_000);
  assert.ok(await router.read(utf8('b')));
  assert.equal(log.appended, 1);
});

test('while the log stalls, reads of an expired key wait for one second in total', async (t) => {
  const { log, clock, time, router } = make();
  const stampMs = clock.wallMs();
  time.observe(stampMs);
  log.machine.apply({ data: encodeLogEntry({ stampMs, commands: [set('a', '1', 1_000)] }).slice() });
  const { mock } = t.mock.method(log, 'append', () => new Promise(() => {}));
  clock.pass(1_000);
  const first = router.read(utf8('a'));
  await until('the entry is being appended', () => mock.callCount() === 1);
  clock.pass(1_000);
  assert.deepEqual([await first, await router.read(utf8('a')), mock.callCount()], [undefined, undefined, 1]);
});

test('if log time cannot pass, expired entries are returned for a second at most', async () => {
  for (const code of ['busy', 'disk-full', 'unknown-outcome'] as const) {
    const { log, clock, time, router } = make();
    const stampMs = clock.wallMs();
    time.observe(stampMs);
    log.machine.apply({ data: encodeLogEntry({ stampMs, commands: [set('a', '1', 1_000), set('b', '2')] }).slice() });
    clock.pass(1_999);
    log.appendFailures.push(new DcacheError(code, 'not now'), new DcacheError(code, 'not now'));
    assert.ok(await router.read(utf8('a')), code);
    clock.pass(1);
    assert.deepEqual(
      (await router.readMany([utf8('a'), utf8('b')])).map((found) => found && fromUtf8(found.value)),
      [undefined, '2'],
      code,
    );
  }
});

test('a new node without data refuses local reads until it is a member', async () => {
  const { log, router } = make();
  const local = { level: ReadLevel.local };
  const { status } = log;
  for (const strange of [{ id: 9 }, { isReadable: false }]) {
    log.status = () => ({ ...status.call(log), ...strange });
    await assert.rejects(router.read(utf8('a'), local), {
      code: 'not-ready',
      message: /is joining the cluster and has no data yet; try/,
    });
    await assert.rejects(router.readMany([utf8('a')], local), { code: 'not-ready' });
  }
  log.status = status;
  assert.equal(await router.read(utf8('a'), local), undefined);
  log.status = () => ({ ...status.call(log), isReadable: false });
  assert.equal(await router.read(utf8('a'), local), undefined, 'what it has stays readable');
});

test('a read fails at once if the error of the log is not about leadership', async () => {
  const { log, router } = make();
  log.barrierFailures.push(new DcacheError('busy', 'too many reads'));
  await assert.rejects(router.read(utf8('a')), { code: 'busy' });
  assert.equal(log.barriers, 1);
});

test('a collection is read as JSON, unless it is too large for one answer', async () => {
  const { log, router } = make();
  let index = 0;
  const put = (collection: CollectionType, key: string, items: readonly Item[]): void => {
    const operation: ItemsOperation =
      collection === CollectionType.list
        ? { type: ItemsOperationType.insert, at: -1, elements: items.map(({ member }) => member) }
        : { type: ItemsOperationType.put, items, rules: 0 };
    const update = { type: UpdateType.items, collection, operation, event: 'hset', replaces: false } as const;
    const command = { type: CommandType.update, key: utf8(key), update } as const;
    log.machine.apply({ index: ++index, data: encodeLogEntry({ stampMs: 1, commands: [command] }) });
  };
  put(CollectionType.hash, 'h', [item(utf8('a "name"'), utf8('1')), item(utf8('__proto__'), utf8('ä'))]);
  put(CollectionType.set, 's', [item(utf8('m'))]);
  put(CollectionType.list, 'l', [item(utf8('x')), item(utf8('x'))]);
  put(CollectionType.sortedSet, 'z', [
    item(utf8('m'), noBytes, 1.5),
    item(utf8('n'), noBytes, Number.POSITIVE_INFINITY),
  ]);
  const found = await router.readMany(['h', 's', 'l', 'z', 'none'].map(utf8));
  const values = found.map((one) => one && ([one.value, contentTypeOf(one.flags)] as const));
  assert.ok(values.slice(0, 4).every((one) => one![1] === 'application/json'));
  assert.equal(fromUtf8(values[0]![0]), '{"a \\"name\\"":"1","__proto__":"ä"}');
  assert.deepEqual(
    values.slice(1).map((one) => one && JSON.parse(fromUtf8(one[0]))),
    [
      ['m'],
      ['x', 'x'],
      [
        { member: 'm', score: 1.5 },
        { member: 'n', score: 'inf' },
      ],
      undefined,
    ],
  );
  const store = new Store();
  store.edit(utf8('large'), CollectionType.set, 1, (draft) => {
    for (let i = 0; i < 40_000; i++) draft.put(item(utf8(`member ${i}`)));
    return true;
  });
  assert.throws(() => asValue(store.get(utf8('large'))), { code: 'too-large' });
});

test('a stuck node retries a read, unless its disk hangs', async () => {
  for (const hasHungDisk of [false, true]) {
    const { log, clock, router } = make({ hasHungDisk: () => hasHungDisk }, { whyStuck: () => 'it is behind' });
    log.barrierFailures.push(new NotAppendedError('the barrier has timed out'));
    const outcome = router.read(utf8('a')).catch((error: DcacheError) => error.code);
    await turn(5);
    clock.pass(1_000);
    assert.deepEqual([await outcome, log.barriers], hasHungDisk ? ['not-ready', 1] : [undefined, 2]);
  }
});

test('once its clients are being sent away, a node waits for no barrier until its disk responds again', async () => {
  let hasHungDisk = true;
  const whyStuck = (): string | undefined => (hasHungDisk ? 'its disk is not responding' : undefined);
  const { log, router, passInLocalOutage } = make({ hasHungDisk: () => hasHungDisk }, { whyStuck });
  await passInLocalOutage(1);
  await assert.rejects(router.read(utf8('a')), { code: 'not-ready' });
  assert.equal(log.barriers, 0);
  hasHungDisk = false;
  await passInLocalOutage(1);
  for (hasHungDisk of [false, true]) await router.read(utf8('a'));
  assert.equal(log.barriers, 2);
});

test('behind a hung disk, a Redis read waits for its barrier until a client has been sent away', async () => {
  const { log, router, serving, passInLocalOutage } = make(
    { hasHungDisk: () => true },
    { whyStuck: () => 'its disk hangs' },
  );
  const read = (): Promise<unknown> => router.reader.readStore({}, (find) => find(utf8('a')));
  await passInLocalOutage(40);
  await Promise.all([read(), router.reader.beginBarrier()]);
  assert.equal(log.barriers, 2);
  // The fast paths of all protocols give the read to `readStore`.
  await assert.rejects(async () => router.reader.views(), NotAppendedError);
  serving.endWaits();
  await passInLocalOutage(10);
  await assert.rejects(read(), { code: 'not-ready' });
  assert.equal(log.barriers, 2);
});

test('behind a hung disk, a Redis read waits for its barrier again once no other node serves', async () => {
  let isOutageLocal = true;
  const { log, router, serving, passInLocalOutage } = make(
    { hasHungDisk: () => true },
    { whyStuck: () => 'its disk hangs', pollLocalOutage: () => isOutageLocal },
  );
  await passInLocalOutage(40);
  serving.endWaits();
  isOutageLocal = false;
  await passInLocalOutage(1);
  await router.reader.beginBarrier();
  assert.equal(log.barriers, 1);
});

test('behind a hung disk, a Redis read also waits for the write before it in its pipeline', async () => {
  const { log, router, passInLocalOutage } = make({ hasHungDisk: () => true }, { whyStuck: () => 'its disk hangs' });
  await passInLocalOutage(1);
  await router.reader.catchUp({ session: 1, sequence: 1, lowestUnanswered: 1 });
  assert.equal(log.barriers, 1);
});

test('on a node that has fallen behind, only a read that can move to another node is not retried', async () => {
  for (const failsFast of [false, true]) {
    const { log, clock, router, serving, passInLocalOutage } = make({}, { whyStuck: () => 'it is behind' });
    await passInLocalOutage(40);
    serving.endWaits();
    log.barrierFailures.push(new NotAppendedError('the barrier has timed out'));
    const outcome = router.reader.readStore({}, () => 'read', failsFast).catch((error: DcacheError) => error.code);
    await turn(5);
    clock.pass(1_000);
    assert.deepEqual([await outcome, log.barriers], failsFast ? ['not-ready', 1] : ['read', 2]);
  }
});
