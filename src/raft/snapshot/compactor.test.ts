import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock, until } from '#testing';
import { MemoryStorage } from '../log/storage.ts';
import { TextMap } from '../test/cluster.ts';
import { confStateOf, entriesOf } from '../test/storage.ts';
import { Compactor, type CompactorOptions } from './compactor.ts';

function compactorOf(
  storage: MemoryStorage,
  options: Partial<CompactorOptions>,
): { compactor: Compactor; apply: (index: number) => void } {
  let applied = 0;
  const compactor = new Compactor({
    storage,
    stateMachine: new TextMap(),
    clock: new HandClock(),
    logger: silentLogger,
    trailingEntries: 100,
    trailingBytes: 1_000_000,
    snapshotLogBytes: 1e9,
    snapshotEntries: 1e9,
    maxChunkBytes: 1000,
    state: () => ({ index: applied, term: 1, confState: confStateOf(1) }),
    canSnapshot: () => true,
    floor: () => undefined,
    ...options,
  });
  return {
    compactor,
    apply: (index) => {
      applied = index;
      compactor.afterApply(0);
    },
  };
}

test('trailingEntries applied entries are kept for slow followers', async () => {
  const storage = new MemoryStorage();
  const { apply } = compactorOf(storage, {});
  await storage.append(entriesOf(1, 1, 1000), undefined);
  apply(120);
  assert.equal(storage.firstIndex(), 1);
  apply(500);
  assert.equal(storage.firstIndex(), 401);
});

test('entries that a recovering follower will need are kept, but only up to trailingBytes (pitfall 18)', async () => {
  const storage = new MemoryStorage();
  const { apply } = compactorOf(storage, { floor: () => 50, trailingBytes: 500_000 });
  await storage.append(entriesOf(1, 1, 300, 1000), undefined);
  apply(300);
  assert.equal(storage.firstIndex(), 51);
  await storage.append(entriesOf(1, 301, 900, 1000), undefined);
  apply(900);
  assert.ok(storage.sizeBytes <= 500_000, `${storage.sizeBytes} bytes are kept`);
  assert.ok(storage.firstIndex() > 400);
});

test('a log in memory keeps only the history that a follower can use', async () => {
  const cases: [name: string, stateMb: number, options: Partial<CompactorOptions>, keptMb: number][] = [
    ['no other member', 12, { isAlone: () => true }, 1],
    ['a tiny state', 0, {}, 4],
    ['as much as a snapshot would send', 12, {}, 12],
    ['a state above the limit', 100, {}, 20],
    ['a slow follower', 0, { floor: () => 150 }, 15],
    ['a follower beyond the limit', 0, { floor: () => 1 }, 20],
  ];
  const entries = entriesOf(1, 1, 300, 100_000);
  for (const [name, stateMb, options, keptMb] of cases) {
    const storage = new MemoryStorage();
    const stateMachine = Object.assign(new TextMap(), { sizeBytes: stateMb * 1e6 });
    const { apply } = compactorOf(storage, { stateMachine, trailingBytes: 20e6, trailingEntries: 1e6, ...options });
    await storage.append(entries, undefined);
    apply(300);
    assert.equal(Math.round(storage.sizeBytes / 1e6), keptMb, name);
  }
});

test('entries that are not applied are never removed, whatever their size', async () => {
  const storage = new MemoryStorage();
  const { apply } = compactorOf(storage, { trailingBytes: 1000, trailingEntries: 0 });
  await storage.append(entriesOf(1, 1, 300, 1000), undefined);
  apply(10);
  assert.equal(storage.firstIndex(), 11);
});

test('if the log is much larger than the state, it is compacted after few applied entries', async () => {
  const storage = new MemoryStorage();
  const machine = Object.assign(new TextMap(), { sizeBytes: 40_000_000 });
  const { apply, compactor } = compactorOf(storage, {
    stateMachine: machine,
    trailingBytes: 1e9,
    trailingEntries: 1e6,
  });
  await storage.append(entriesOf(1, 1, 300, 100_000), undefined);
  apply(300);
  compactor.afterApply(30_000_000);
  machine.sizeBytes = 1_000;
  compactor.compactIfIdle();
  assert.equal(storage.firstIndex(), 1, 'it was busy');
  compactor.compactIfIdle();
  assert.ok(storage.sizeBytes < 9e6, `${storage.sizeBytes} bytes are left`);
  const { sizeBytes } = storage;
  for (let i = 0; i < 3; i++) compactor.compactIfIdle();
  assert.equal(storage.sizeBytes, sizeBytes);
});

test('an idle node also keeps entries that its own state or a follower needs', async () => {
  for (const [sizeBytes, floor, first] of [
    [30_000_000, undefined, 1],
    [1_000, 50, 51],
  ] as const) {
    const storage = new MemoryStorage();
    const machine = Object.assign(new TextMap(), { sizeBytes });
    const options = { stateMachine: machine, trailingBytes: 1e9, trailingEntries: 1e6, floor: () => floor };
    const { apply, compactor } = compactorOf(storage, options);
    await storage.append(entriesOf(1, 1, 300, 100_000), undefined);
    apply(300);
    compactor.compactIfIdle();
    compactor.compactIfIdle();
    assert.equal(storage.firstIndex(), first);
  }
});

test("a failed snapshot is logged with its error in pino's format", async () => {
  const fault = new Error('the disk is gone');
  const storage = Object.defineProperties(new MemoryStorage(), {
    isDurable: { value: true },
    writeSnapshot: { value: () => Promise.reject(fault) },
  });
  const said: object[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void said.push(fields) };
  const { apply } = compactorOf(storage, { snapshotEntries: 1, logger });
  await storage.append(entriesOf(1, 1, 10), undefined);
  apply(10);
  await until('it is told', () => said.length > 0);
  assert.deepEqual(said, [{ err: fault }]);
});

test('the interval between snapshots grows with the state', () => {
  const storage = Object.defineProperty(new MemoryStorage(), 'isDurable', { value: true });
  const stateMachine = Object.assign(new TextMap(), { sizeBytes: 80_000 });
  const { compactor } = compactorOf(storage, { stateMachine, snapshotLogBytes: 1_000 });
  compactor.afterApply(9_999);
  assert.equal(compactor.isWriting, false);
  compactor.afterApply(1);
  assert.equal(compactor.isWriting, true);
});

test('large values cause a snapshot only when they amount to the whole state', () => {
  const storage = Object.defineProperty(new MemoryStorage(), 'isDurable', { value: true });
  const stateMachine = Object.assign(new TextMap(), { sizeBytes: 80_000, bulkBytes: 79_999 });
  const { compactor } = compactorOf(storage, { stateMachine, snapshotLogBytes: 1_000 });
  const isWritingAfter = (bytes: number): boolean => {
    compactor.afterApply(bytes);
    return compactor.isWriting;
  };
  assert.deepEqual([79_999, 1].map(isWritingAfter), [false, true]);
});

test('an idle node writes a snapshot if its log is long, both absolutely and beside the state', () => {
  for (const [sizeBytes, logBytes, isExpected] of [
    [4e6, 2e6, true],
    [5e6, 2e6, false],
    [1e3, 1e6, false],
  ] as const) {
    const storage = Object.defineProperty(new MemoryStorage(), 'isDurable', { value: true });
    const { compactor } = compactorOf(storage, { stateMachine: Object.assign(new TextMap(), { sizeBytes }) });
    compactor.afterApply(logBytes);
    compactor.compactIfIdle();
    assert.equal(compactor.isWriting, false, 'it was busy');
    compactor.compactIfIdle();
    assert.equal(compactor.isWriting, isExpected);
  }
});

test('large values before a snapshot do not delay the next one', async () => {
  const file = { write: async () => {}, finish: async () => {} };
  const storage = Object.defineProperties(new MemoryStorage(), {
    isDurable: { value: true },
    writeSnapshot: { value: async () => file },
  });
  const stateMachine = Object.assign(new TextMap(), { sizeBytes: 80_000, bulkBytes: 80_000 });
  const { compactor } = compactorOf(storage, { stateMachine, snapshotLogBytes: 1_000 });
  compactor.afterApply(80_000);
  await new Promise(setImmediate);
  assert.equal(compactor.isWriting, false);
  compactor.afterApply(10_000);
  assert.equal(compactor.isWriting, true);
});

test('snapshots that keep failing on a full disk are logged once, without a stack trace', async () => {
  let attempts = 0;
  const writeSnapshot = async (): Promise<never> => {
    attempts++;
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  };
  const storage = Object.defineProperties(new MemoryStorage(), {
    isDurable: { value: true },
    writeSnapshot: { value: writeSnapshot },
  });
  const said: object[] = [];
  const clock = new HandClock();
  const logger = { ...silentLogger, warn: (fields: object) => void said.push(fields) };
  const { apply, compactor } = compactorOf(storage, { snapshotEntries: 1, logger, clock });
  await storage.append(entriesOf(1, 1, 10), undefined);
  for (let index = 1; index <= 3; index++) {
    apply(index);
    await until('the attempt has failed', () => !compactor.isWriting);
    clock.pass(6_000);
  }
  assert.deepEqual([attempts, said], [3, [{}]]);
});

const mib = 1_048_576;

/** A compactor for a durable state of 400 MiB, which calls `onWrite` for each write to a snapshot file. */
function largeState(onWrite: (bytes: number) => void, bulkShare = 0) {
  const end = async (): Promise<void> => {};
  const file = { write: async ({ length }: Uint8Array) => onWrite(length), finish: end, abort: end };
  const storage = Object.defineProperties(new MemoryStorage(), {
    isDurable: { value: true },
    writeSnapshot: { value: async () => file },
  });
  const chunks = new Array<Uint8Array>(400 * 16).fill(new Uint8Array(mib / 16));
  const snapshot = () => ({ chunks: () => chunks, close: () => {} });
  const stateMachine = Object.assign(new TextMap(), { sizeBytes: 400 * mib, bulkBytes: 0, snapshot });
  const clock = new HandClock();
  const { compactor } = compactorOf(storage, { stateMachine, clock, snapshotLogBytes: 64 * mib });
  compactor.onSnapshot(0);
  const log = { bytes: 0 };
  const append = (bytes: number): void => {
    log.bytes += bytes;
    stateMachine.bulkBytes += bulkShare * bytes;
    compactor.afterApply(bytes);
  };
  return { compactor, clock, log, append };
}

test('a snapshot finishes before the log is much larger than the state, at any write rate and value size', async () => {
  for (const [bulkShare, bytesPerTurn] of [
    [0, mib / 4],
    [1, mib / 4],
    [1, 8 * mib],
  ] as const) {
    let wasThrottled = false;
    const { compactor, log, append } = largeState(() => {
      wasThrottled ||= compactor.isOutpaced;
      if (!compactor.isOutpaced) append(bytesPerTurn);
    }, bulkShare);
    while (!compactor.isWriting) append(bytesPerTurn);
    await until('the snapshot is written', () => compactor.snapshotCount === 1);
    assert.ok(log.bytes <= 440 * mib, `the log has ${log.bytes / mib} MiB`);
    assert.equal(wasThrottled, bytesPerTurn > mib, 'only writers that the snapshot cannot follow have to wait');
  }
});

test('a saturated node starts its next snapshot only when the space requires it', async () => {
  const { compactor, append } = largeState(() => append(mib / 4));
  append(300 * mib);
  await until('the snapshot is written', () => !compactor.isWriting);
  append(100 * mib);
  assert.equal(compactor.isWriting, false);
  append(100 * mib);
  assert.equal(compactor.isWriting, true);
  await until('the next snapshot is written', () => !compactor.isWriting);
});

test('writers wait for a snapshot only while it advances', async () => {
  let resume = (): void => {};
  let writeCount = 0;
  const { compactor, clock, append } = largeState(() => {
    if (++writeCount <= 2) return new Promise<void>((resolve) => (resume = resolve));
    return undefined;
  });
  append(64 * mib);
  append(100 * mib);
  for (const count of [1, 2]) {
    await until('a write hangs', () => writeCount === count);
    assert.equal(compactor.isOutpaced, true);
    clock.pass(1_000);
    assert.equal(compactor.isOutpaced, false);
    resume();
  }
  await until('the snapshot is written', () => !compactor.isWriting);
});

test('writers do not wait for a snapshot that has failed', async () => {
  const { compactor, append } = largeState(() => Promise.reject(new Error('input/output error')));
  append(64 * mib);
  append(100 * mib);
  assert.equal(compactor.isOutpaced, true);
  await until('the attempt has failed', () => !compactor.isWriting);
  assert.equal(compactor.isOutpaced, false);
});

test('a transfer that had to wait for one snapshot can start before the next', async () => {
  const { compactor, clock, append } = largeState(() => append(mib / 4));
  append(64 * mib);
  compactor.onTransferPostponed();
  await until('the snapshot is written', () => !compactor.isWriting);
  append(400 * mib);
  assert.equal(compactor.isWriting, false);
  clock.pass(1_000);
  append(1);
  assert.equal(compactor.isWriting, true);
  await until('the next snapshot is written', () => !compactor.isWriting);
  append(400 * mib);
  assert.equal(compactor.isWriting, true, 'a later snapshot does not wait for the same transfer');
  await until('the last snapshot is written', () => !compactor.isWriting);
});
