import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { type Command, CommandType, encodeLogEntry, ReadLevel } from '#protocol';
import { make, set } from '../test/router.ts';

const leased = { level: ReadLevel.lease };

/** A node with a lease of 140 ms, the key `a`, and the key `brief`, which expires in a second. */
function holder() {
  const world = make();
  const { log, clock, time, lease, router } = world;
  const stampMs = clock.wallMs();
  time.observe(stampMs);
  const entry = (commands: readonly Command[], laterMs = 0) => ({
    data: encodeLogEntry({ stampMs: stampMs + laterMs, commands }).slice(),
  });
  log.machine.apply(entry([set('a', 'old'), set('brief', 'old', 1_000)]));
  lease.open({ monotonicMs: clock.monotonicMs() + 140, wallMs: clock.wallMs() + 140 }, clock.monotonicMs() + 70);
  /** The entry is in the log. The barrier waits until it is applied. */
  const receive = (commands: readonly Command[], laterMs = 0): void => {
    const end = lease.count(entry(commands, laterMs));
    log.onBarrier = () => {
      log.onBarrier = () => {};
      log.machine.apply(entry(commands, laterMs));
      end();
    };
  };
  const get = async (key: string): Promise<string | undefined> => {
    const found = await router.read(utf8(key), leased);
    return found && fromUtf8(found.value);
  };
  return { ...world, receive, get };
}

test('reads under a lease send nothing, and ask for the next lease in its second half', async () => {
  const { log, clock, renewals, get } = holder();
  assert.deepEqual([await get('a'), await get('none'), log.barriers, renewals.length], ['old', undefined, 0, 0]);
  clock.pass(70);
  assert.deepEqual([await get('a'), await get('a'), log.barriers, renewals.length], ['old', 'old', 0, 1]);
  clock.pass(70);
  assert.deepEqual([await get('a'), log.barriers, renewals.length], ['old', 1, 2]);
});

test('a lease ends when it is closed, and when the node takes no more requests', async () => {
  const { log, clock, lease, get } = holder();
  const open = (): void => lease.open({ monotonicMs: clock.monotonicMs() + 9, wallMs: clock.wallMs() + 9 }, 0);
  lease.close();
  await get('a');
  open();
  await get('a');
  assert.equal(log.barriers, 1);
  lease.suspend(/* isSuspended */ true);
  open();
  await get('a');
  assert.equal(log.barriers, 2);
});

test('a lease ends by the wall clock, too, because the monotonic one may stop in a suspended machine', async () => {
  const { log, clock, lease, get } = holder();
  lease.open({ monotonicMs: clock.monotonicMs() + 140, wallMs: clock.wallMs() }, 0);
  await get('a');
  assert.equal(log.barriers, 1);
});

test('an unapplied write delays the reads of its keys, and no others', async () => {
  const { log, router, receive, get } = holder();
  const view = router.reader.views(ReadLevel.lease);
  assert.ok(typeof view === 'function');
  receive([set('a', 'new')]);
  assert.deepEqual([await get('brief'), log.barriers], ['old', 0]);
  assert.deepEqual([view(utf8('a')), view(utf8('none'))], ['ask', undefined]);
  assert.deepEqual([await get('a'), await get('a'), log.barriers], ['new', 'new', 1]);
});

test('an unapplied entry that clears the cache, or is too large to decode twice, delays all reads', async () => {
  for (const command of [{ type: CommandType.clear }, set('large', 'x'.repeat(300_000))] as const) {
    const { log, receive, get } = holder();
    receive([command]);
    await get('a');
    assert.equal(log.barriers, 1);
  }
});

test('a key that an unapplied entry lets expire is not returned', async () => {
  const { router, receive, get } = holder();
  receive([], 1_000);
  const view = router.reader.views(ReadLevel.lease);
  assert.equal(typeof view === 'function' && view(utf8('brief')), 'ask');
  assert.equal(await get('brief'), undefined);
});

test('a read that names no keys, or reads more than it names, sees unapplied writes', async () => {
  const unnamed = holder();
  unnamed.receive([set('b', 'new')]);
  assert.equal(await unnamed.router.reader.readStore(leased, () => unnamed.log.machine.keyCount), 3);
  const more = holder();
  more.receive([set('a', 'new')]);
  const read = more.router.reader.readStore({ ...leased, keys: () => [utf8('brief')] }, (find) => {
    assert.equal(fromUtf8(find(utf8('a'))!.value), 'new');
  });
  await assert.doesNotReject(read);
});
