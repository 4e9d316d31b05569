import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, fromUtf8, item, SeededRandom, systemClock, utf8 } from '#base';
import { type Command, CommandType, DcacheError, encodeLogEntry, typedValue } from '#protocol';
import { CacheStateMachine, writeSnapshotFile } from '#state';
import { type EvictionPolicy, Store } from '#store';
import { checkSnapshotFits } from './restore-check.ts';
import { SnapshotFileReader } from './snapshot-file.ts';
import { SnapshotRestore } from './snapshot-restore.ts';

const mebibyte = 1_048_576;

/** A snapshot file with these entries. Its log time is 1,000. */
function file(entries: Record<string, { value: Uint8Array; expiresAtMs?: number; flags?: number }>): Buffer {
  const store = new Store();
  store.advance(1_000);
  let revision = 0;
  for (const [key, { value, ...meta }] of Object.entries(entries))
    store.set(utf8(key), value, { revision: ++revision, ...meta });
  return Buffer.concat([...writeSnapshotFile(store.snapshot().chunks())]);
}

function read(bytes: Uint8Array, pieceBytes: number = bytes.length): Store {
  const reader = new SnapshotFileReader(16 * mebibyte);
  for (let at = 0; at < bytes.length; at += pieceBytes) reader.write(bytes.subarray(at, at + pieceBytes));
  return reader.finish();
}

/** A cluster with a single node, and the commands that it received. */
function target(
  nowMs: number,
  fail: (command: Command, at: number) => string | undefined = () => undefined,
  maxBytes: number = 100 * mebibyte,
  delayMs = 0,
  eviction: EvictionPolicy = 'sieve',
) {
  const machine = new CacheStateMachine({ maxBytes, eviction });
  machine.apply({ data: encodeLogEntry({ stampMs: 0, commands: [{ type: CommandType.raise, level: 9 }] }) });
  const sent: Command[] = [];
  const write = async (command: Command) => {
    sent.push(command);
    const fault = fail(command, sent.length);
    // Simulates a lost response: the command is applied, but the sender gets no reply.
    const reply = machine.apply({ data: encodeLogEntry({ stampMs: nowMs + delayMs, commands: [command] }) })[0]!;
    if (fault) throw new DcacheError(fault as 'unknown-outcome', fault);
    return reply;
  };
  const after = (_: number, run: () => void) => {
    setImmediate(run);
    return () => {};
  };
  const clock = { ...systemClock, after };
  const restore = new SnapshotRestore({
    write,
    clock,
    nowMs: () => nowMs,
    maxValueBytes: mebibyte,
    eviction,
    waitForStore: async () => machine.store,
  });
  return { machine, sent, restore };
}

test('a file is restored however it was split, with expiry times, flags and large values', async () => {
  const bytes = file({
    a: { value: utf8('1') },
    brief: { value: utf8('2'), expiresAtMs: 5_000, flags: 7 },
    large: { value: new Uint8Array(300_000).fill(9) },
  });
  for (const pieceBytes of [1, 7, 4_096, bytes.length]) {
    const { machine, restore } = target(2_000);
    assert.deepEqual(await restore.run(read(bytes, pieceBytes), false), {
      restored: 3,
      expired: 0,
      skipped: 0,
      evicted: 0,
      dropped: 0,
    });
    const brief = machine.read(utf8('brief'));
    assert.equal(brief?.expiresAtMs, 5_000, 'it expires when it would have');
    assert.equal(brief?.flags, 7);
    assert.equal(machine.read(utf8('large'))?.value.length, 300_000);
  }
});

test('values keep their expiry time if their write is late or repeated, and replace no existing key', async () => {
  const saved = { value: utf8('saved'), expiresAtMs: 5_000 };
  const many = Object.fromEntries(Array.from({ length: 3_000 }, (_, at) => [`key-${at}`, saved]));
  const { machine, restore } = target(2_000, (_, at) => (at % 2 === 0 ? 'unknown-outcome' : undefined), undefined, 700);
  machine.store.set(utf8('key-0'), utf8('newer'), { revision: 1 });
  const result = await restore.run(read(file({ ...many, due: { ...saved, expiresAtMs: 2_500 } })), false);
  assert.deepEqual(result, { restored: 3_000, expired: 0, skipped: 1, evicted: 0, dropped: 0 });
  assert.equal(machine.read(utf8('key-1'))?.expiresAtMs, 5_000);
  assert.equal(machine.read(utf8('key-0'))?.expiresAtMs, 0);
  assert.equal(machine.read(utf8('due')), undefined);
});

test('entries that have expired since the snapshot are not restored', async () => {
  const bytes = file({ brief: { value: utf8('2'), expiresAtMs: 5_000 }, a: { value: utf8('1') } });
  const { machine, restore } = target(5_000);
  assert.deepEqual(await restore.run(read(bytes), false), {
    restored: 1,
    expired: 1,
    skipped: 0,
    evicted: 0,
    dropped: 0,
  });
  assert.equal(machine.read(utf8('brief')), undefined);
});

test('a key above the limit, which version 0.2.0 could write, is reported and left out', async () => {
  const store = new Store();
  store.set(utf8('a'), utf8('1'), { revision: 1 });
  store.set(utf8('b'), utf8('2'), { revision: 2 });
  store.move(utf8('b'), new Uint8Array(70_000).fill(120), 3);
  const warnings: string[] = [];
  const reader = SnapshotFileReader.forStore(mebibyte, (message) => warnings.push(message));
  for (const chunk of writeSnapshotFile(store.snapshot().chunks())) reader.write(chunk);
  const { machine, restore } = target(0);
  assert.deepEqual(await restore.run(reader.finish(), false), {
    restored: 1,
    expired: 0,
    skipped: 1,
    evicted: 0,
    dropped: 1,
  });
  assert.deepEqual(machine.read(utf8('a'))?.value, utf8('1'));
  assert.match(warnings.join('\n'), /^the snapshot is damaged: .* exceeds the limit/);
});

test('the error for an oversized file gives the limit in whole bytes', () => {
  const reader = SnapshotFileReader.forStore(1, assert.fail);
  assert.throws(() => reader.write(new Uint8Array(2 * mebibyte)), { code: 'too-large', message: /than 1048577 bytes/ });
});

test('an incomplete, changed or invalid file is refused, and no part of it is used', () => {
  const bytes = file({ a: { value: new Uint8Array(5_000).fill(1) }, b: { value: utf8('2') } });
  for (let length = 0; length < bytes.length; length += 97)
    assert.throws(() => read(bytes.subarray(0, length)), { code: 'bad-argument' }, `cut at ${length}`);
  for (let at = 0; at < bytes.length; at += 41) {
    const changed = Buffer.from(bytes);
    changed[at]! ^= 0x20;
    assert.throws(() => read(changed), { code: 'bad-argument' }, `changed at ${at}`);
  }
  assert.throws(() => read(Buffer.from('a text file, say')), { message: /not a dcache snapshot/ });
});

test('a file above the limit of the cluster is refused before it uses memory', () => {
  const reader = new SnapshotFileReader(1_000);
  reader.write(new Uint8Array(utf8('DCACHE1\n')));
  assert.throws(() => reader.write(new Uint8Array(1_000)), { code: 'too-large' });
});

test('batches respect their size limit, and after a lost response nothing is applied twice', async () => {
  const entries: Record<string, { value: Uint8Array }> = {};
  for (let i = 0; i < 3_000; i++) entries[`key-${i}`] = { value: new Uint8Array(500).fill(i) };
  const { machine, sent, restore } = target(2_000, (_, at) => (at % 3 === 0 ? 'unknown-outcome' : undefined));
  assert.deepEqual(await restore.run(read(file(entries)), true), {
    restored: 3_000,
    expired: 0,
    skipped: 0,
    evicted: 0,
    dropped: 0,
  });
  assert.equal(machine.store.stats().entries, 3_000);
  assert.equal(sent.filter((command) => command.type === CommandType.clear).length, 1);
  const loads = sent.filter((command) => command.type === CommandType.load);
  assert.ok(loads.length > 4, `${loads.length} loads, with those sent again`);
  for (const load of loads) assert.ok(load.entries.reduce((sum, entry) => sum + entry.value.length, 0) <= 512 * 1024);
  assert.equal(machine.sessionCount, 0, 'the session is closed');
});

test('a restore frees the memory of the snapshot as it writes the entries', async () => {
  const value = new Uint8Array(100_000);
  const saved = new Store({ maxBytes: 100 * mebibyte });
  for (let i = 0; i < 900; i++) saved.set(utf8(`key-${i}`), value, { revision: i });
  let peakBytes = 0;
  const { machine, restore } = target(2_000, () => {
    peakBytes = Math.max(peakBytes, saved.stats().allocatedBytes + machine.store.stats().allocatedBytes);
    return undefined;
  });
  assert.equal((await restore.run(saved, true)).restored, 900);
  assert.ok(peakBytes < 1.6 * machine.store.liveBytes, `both stores used ${peakBytes} bytes`);
});

test('an error for which waiting does not help ends the restore', async () => {
  const { restore } = target(2_000, (_, at) => (at === 2 ? 'too-large' : undefined));
  await assert.rejects(restore.run(read(file({ a: { value: utf8('1') } })), false), { code: 'too-large' });
});

test('a restore into a smaller cluster returns the number of remaining entries, not of the sent ones', async () => {
  const entries = Object.fromEntries(
    Array.from({ length: 100 }, (_, i) => [`k${i}`, { value: new Uint8Array(10_000).fill(i) }]),
  );
  const { machine, restore } = target(2_000, undefined, 500_000);
  const result = await restore.run(read(file(entries)), false);
  const held = machine.store.stats().entries;
  assert.ok(held > 0 && held < 100);
  assert.deepEqual(result, { restored: held, expired: 0, skipped: 0, evicted: 100 - held, dropped: 0 });
});

test('an evicted value of the maximum size counts as evicted, also if its content type is stored before it', async () => {
  const typed = typedValue('application/x-unusual', new Uint8Array(mebibyte));
  const { machine, restore } = target(2_000, undefined, 2.5 * mebibyte);
  const result = await restore.run(read(file({ a: typed, b: typed, c: typed })), false);
  assert.equal(machine.store.stats().entries, 2);
  assert.deepEqual(result, { restored: 2, expired: 0, skipped: 0, evicted: 1, dropped: 0 });
});

test('collections of any size are restored whole, with their time to live, if their keys are missing', async () => {
  const saved = new Store();
  const fill = (key: string, type: CollectionType, count: number, revision: number): void =>
    saved.edit(utf8(key), type, revision, (draft) => {
      for (let i = 0; i < count; i++)
        if (type === CollectionType.list) draft.insert(i, utf8(`element ${i}`));
        else draft.put(item(utf8(`member ${i}`), undefined, type === CollectionType.sortedSet ? i : 0));
      return true;
    });
  fill('small', CollectionType.set, 3, 1);
  fill('large', CollectionType.sortedSet, 5_000, 2);
  fill('queue', CollectionType.list, 3_000, 3);
  fill('taken', CollectionType.list, 3_000, 4);
  for (const [at, key] of ['small', 'large'].entries())
    saved.expire(utf8(key), { revision: 5 + at, expiresAtMs: 9_000 });
  const { machine, restore } = target(2_000, (_, at) => (at % 4 === 0 ? 'unknown-outcome' : undefined));
  machine.apply({
    data: encodeLogEntry({
      stampMs: 2_000,
      commands: [{ type: CommandType.set, key: utf8('taken'), value: utf8('newer'), ttlMs: 0, flags: 0 }],
    }),
  });
  const bytes = Buffer.concat([...writeSnapshotFile(saved.snapshot().chunks())]);
  assert.deepEqual(await restore.run(read(bytes), false), {
    restored: 3,
    expired: 0,
    skipped: 1,
    evicted: 0,
    dropped: 0,
  });
  for (const key of ['small', 'large', 'queue']) {
    const found = machine.read(utf8(key))!;
    const wanted = saved.get(utf8(key))!;
    const { size } = wanted.collection!;
    assert.equal(found.expiresAtMs, wanted.expiresAtMs);
    assert.deepEqual(found.collection?.range(0, size + 1), wanted.collection!.range(0, size));
  }
  assert.equal(fromUtf8(machine.read(utf8('taken'))!.value), 'newer');
  assert.equal(machine.store.stats().entries, 4, 'no temporary keys are left');
});

test('if a part of a collection was evicted during the restore, the rest of it is not restored either', async () => {
  const saved = new Store();
  saved.edit(utf8('queue'), CollectionType.list, 1, (draft) => {
    for (let i = 0; i < 3_000; i++) draft.insert(i, utf8(`element ${i}`));
    return true;
  });
  const bytes = Buffer.concat([...writeSnapshotFile(saved.snapshot().chunks())]);
  const busy: Command = {
    type: CommandType.set,
    key: utf8('busy'),
    value: new Uint8Array(900_000),
    ttlMs: 0,
    flags: 0,
  };
  const { machine, restore } = target(
    2_000,
    (command) => {
      if (command.type === CommandType.transaction)
        machine.apply({
          data: encodeLogEntry({ stampMs: 2_000, commands: [busy, { type: CommandType.delete, key: utf8('busy') }] }),
        });
      return undefined;
    },
    950_000,
  );
  const result = await restore.run(read(bytes), false);
  assert.equal(result.restored, 0);
  assert.equal(machine.store.stats().entries, 0);
});

test('a collection begins again if a client changes its temporary key, and the restore fails if that goes on', async () => {
  const saved = new Store();
  saved.edit(utf8('queue'), CollectionType.list, 1, (draft) => {
    for (let i = 0; i < 3_000; i++) draft.insert(i, utf8(`element ${i}`));
    return true;
  });
  const bytes = Buffer.concat([...writeSnapshotFile(saved.snapshot().chunks())]);
  const disturbed = (isDue: (transaction: number) => boolean, isDeleting: boolean) => {
    let transactions = 0;
    const cluster = target(2_000, (command) => {
      if (command.type !== CommandType.transaction || !isDue(++transactions)) return undefined;
      const { key } = cluster.machine.store.scan({ limit: 1 }).entries[0]!;
      const other: Command = isDeleting
        ? { type: CommandType.delete, key }
        : { type: CommandType.set, key, value: utf8('other'), ttlMs: 0, flags: 0 };
      cluster.machine.apply({ data: encodeLogEntry({ stampMs: 2_000, commands: [other] }) });
      return undefined;
    });
    return cluster;
  };
  for (const isDeleting of [true, false]) {
    for (const when of [2, 4]) {
      const { machine, restore } = disturbed((count) => count === when, isDeleting);
      assert.equal((await restore.run(read(bytes), false)).restored, 1);
      assert.deepEqual([machine.read(utf8('queue'))?.collection?.size, machine.store.stats().entries], [3_000, 1]);
    }
    const { restore } = disturbed((count) => count % 2 === 0, isDeleting);
    await assert.rejects(restore.run(read(bytes), false), /the restore is incomplete/);
  }
});

/** A store with a large collection, followed by a small collection and by values with and without a TTL. */
function mixedStore(type: CollectionType, seed: number): Store {
  const saved = new Store();
  const random = new SeededRandom(seed);
  const fill = (key: string, count: number): void =>
    saved.edit(utf8(key), type, 1, (draft) => {
      for (let i = 0; i < count; i++) {
        const text = utf8(String(i).padStart(100, '0'));
        if (type === CollectionType.list) draft.insert(i, text);
        else draft.put(item(text, undefined, type === CollectionType.sortedSet ? random.below(1e9) : 0));
      }
      return true;
    });
  fill('large', 3_000);
  fill('small', 3);
  saved.set(utf8('lasting'), new Uint8Array(100), { revision: 2 });
  saved.set(utf8('brief'), new Uint8Array(100), { revision: 3, expiresAtMs: 9_000 });
  return saved;
}

test('a snapshot that exactly fills the memory limit is restored whole if its entries are never evicted', async () => {
  for (const eviction of ['none', 'volatile'] as const)
    for (const type of [CollectionType.sortedSet, CollectionType.set, CollectionType.list]) {
      const saved = mixedStore(type, 1);
      const maxBytes = saved.liveBytes;
      await checkSnapshotFits(saved, { maxBytes, maxValueBytes: mebibyte, eviction, nowMs: 2_000 });
      const { machine, restore } = target(2_000, undefined, maxBytes, 0, eviction);
      await restore.run(saved, true);
      const sizes = ['large', 'small'].map((key) => machine.read(utf8(key))?.collection?.size);
      assert.deepEqual(sizes, [3_000, 3], `${eviction}, type ${type}`);
      assert.equal(machine.read(utf8('large'))?.expiresAtMs, 0);
      assert.equal(machine.read(utf8('lasting'))?.expiresAtMs, 0);
      if (eviction === 'none') assert.equal(machine.read(utf8('brief'))?.expiresAtMs, 9_000);
    }
});

test('a temporary key expires, unless its TTL would let the cache evict a collection that has none', async () => {
  for (const eviction of ['none', 'volatile'] as const) {
    const hasTtl = new Set<boolean>();
    const inspect = (): undefined => {
      for (const { key, expiresAtMs } of machine.store.scan({ limit: 10 }).entries)
        if (fromUtf8(key).startsWith('dcache-restore-')) hasTtl.add(expiresAtMs !== 0);
    };
    const { machine, restore } = target(2_000, inspect, 100 * mebibyte, 0, eviction);
    await restore.run(mixedStore(CollectionType.list, 1), false);
    assert.deepEqual([...hasTtl], [eviction === 'none']);
  }
});

test('a restore fails if clients have taken the room of entries that are never evicted', async () => {
  const values = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`k${i}`, { value: new Uint8Array(50_000) }]));
  for (const saved of [mixedStore(CollectionType.sortedSet, 1), read(file(values))]) {
    const maxBytes = saved.liveBytes;
    const { machine, restore } = target(2_000, undefined, maxBytes, 0, 'none');
    machine.store.set(utf8('newer'), new Uint8Array(Math.floor(0.99 * maxBytes)), { revision: 1 });
    await assert.rejects(restore.run(saved, false), { code: 'full', message: /the restore is incomplete/ });
    assert.ok(machine.store.liveBytes < 1.7 * maxBytes);
  }
});

test('the check before a restore rejects only entries that are never evicted and have not expired', async () => {
  const limits = { maxBytes: 5_000, maxValueBytes: 20_000, eviction: 'none', nowMs: 2_000 } as const;
  const check = (changes: object): Promise<void> =>
    checkSnapshotFits(read(file({ a: { value: new Uint8Array(10_000), expiresAtMs: 9_000 } })), {
      ...limits,
      ...changes,
    });
  await assert.rejects(check({}), { code: 'too-large', message: /nothing was deleted.*CONFIG SET maxmemory/ });
  await assert.rejects(check({ maxBytes: mebibyte, maxValueBytes: 9_999 }), /--max-value-bytes/);
  for (const changes of [{ maxBytes: mebibyte }, { nowMs: 9_001 }, { eviction: 'volatile' }, { eviction: 'sieve' }])
    await check(changes);
  const items = mixedStore(CollectionType.list, 1);
  items.delete(utf8('lasting'));
  items.delete(utf8('brief'));
  await assert.rejects(checkSnapshotFits(items, { ...limits, maxValueBytes: 99 }), /--max-value-bytes/);
});
