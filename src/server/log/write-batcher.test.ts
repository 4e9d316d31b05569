import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type Command,
  CommandType,
  DcacheError,
  decodeLogEntry,
  type LogEntry,
  maxBatchBytes,
  type Reply,
  ReplyType,
  type SetCommand,
} from '#protocol';
import { NotAppendedError } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { LogTime } from './log-time.ts';
import { WriteBatcher } from './write-batcher.ts';

const set = (key: string, valueBytes = 1): SetCommand => ({
  type: CommandType.set,
  key: Buffer.from(key),
  value: new Uint8Array(valueBytes),
  ttlMs: 0,
  flags: 0,
});

/** A log that records its entries. The test completes them. */
class FakeLog {
  readonly entries: LogEntry[] = [];
  readonly settle: ((replies: readonly Reply[] | Error) => void)[] = [];
  isImmediate = true;

  propose = (data: Uint8Array): Promise<readonly Reply[]> => {
    const entry = decodeLogEntry(data.slice());
    this.entries.push(entry);
    const replies = entry.commands.map((_, i) => ({ type: ReplyType.ok, revision: this.entries.length * 1000 + i }));
    if (this.isImmediate) return Promise.resolve(replies);
    return new Promise((resolve, reject) =>
      this.settle.push((result) => (result instanceof Error ? reject(result) : resolve(result))),
    );
  };
}

function make(maxWaitingBytes = 64 * 1_048_576) {
  const log = new FakeLog();
  const clock = new HandClock();
  return { log, clock, commit: new WriteBatcher(log.propose, new LogTime(clock), maxWaitingBytes, { clock }) };
}

const keysOf = (entry: LogEntry): string[] =>
  entry.commands.map((command) => ('key' in command ? Buffer.from(command.key).toString() : ''));

test('commands that arrived together share an entry with others, and are reported together', async () => {
  const { log, commit } = make();
  const [first, settled] = await Promise.all([commit.append(set('a')), commit.appendAll([set('b'), set('c')])]);
  assert.deepEqual(log.entries.map(keysOf), [['a', 'b', 'c']]);
  assert.equal(first.revision, 1000);
  assert.deepEqual(
    settled.map((one) => one.reply?.revision),
    [1001, 1002],
  );
  assert.deepEqual(await commit.appendAll([]), []);
});

test('each of several commands has its own result: refused, failed with its entry, or applied', async () => {
  const { log, commit } = make(3_000);
  log.isImmediate = false;
  const together = commit.appendAll([set('a', 1_000), set('b', 1_000), set('c', 1_000), set('d', 10)]);
  await turn();
  log.settle[0]!([
    { type: ReplyType.ok, revision: 1 },
    { type: ReplyType.ok, revision: 2 },
    { type: ReplyType.ok, revision: 3 },
  ]);
  const ends = (await together).map(({ reply, error }) => reply?.revision ?? (error as DcacheError).code);
  assert.deepEqual(ends, [1, 2, 'busy', 3]);

  const lost = commit.appendAll([set('e'), set('f')]);
  await turn();
  log.settle[1]!(new DcacheError('unknown-outcome', 'lost'));
  assert.deepEqual(
    (await lost).map(({ error }) => (error as DcacheError).code),
    ['unknown-outcome', 'unknown-outcome'],
  );
});

test('all commands of one turn become one entry in order, and each gets its own reply', async () => {
  const { log, commit } = make();
  const replies = await Promise.all(['a', 'b', 'c'].map((key) => commit.append(set(key))));
  assert.deepEqual(log.entries.map(keysOf), [['a', 'b', 'c']]);
  assert.deepEqual(
    replies.map((reply) => reply.revision),
    [1000, 1001, 1002],
  );
  await commit.append(set('d'));
  assert.deepEqual(log.entries.map(keysOf), [['a', 'b', 'c'], ['d']]);
});

test('an entry has a single stamp, which is never lower than the previous one', async () => {
  const { log, clock, commit } = make();
  await commit.append(set('a'));
  clock.wallAheadMs -= 3_600_000;
  await commit.append(set('b'));
  clock.pass(10);
  await commit.appendTime();
  const [first, second, third] = log.entries as [LogEntry, LogEntry, LogEntry];
  assert.equal(first.stampMs, 1_700_000_000_000);
  assert.ok(second.stampMs >= first.stampMs);
  assert.ok(third.stampMs > second.stampMs);
  assert.deepEqual(third.commands, [], 'an entry that carries only time has no commands');
});

test('a batch has at most 1 MiB, a larger command gets its own entry, and the order is kept', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(1_500_000), { minLength: 1, maxLength: 8 }), async (sizes) => {
      const { log, commit } = make();
      const replies = await Promise.all(sizes.map((size, i) => commit.append(set(`k${i}`, size))));
      assert.deepEqual(
        log.entries.flatMap(keysOf),
        sizes.map((_, i) => `k${i}`),
      );
      for (const entry of log.entries) {
        const bytes = entry.commands.reduce((sum, command) => sum + (command as SetCommand).value.length, 0);
        assert.ok(entry.commands.length === 1 || bytes <= maxBatchBytes, `${bytes} bytes in one entry`);
      }
      // Two adjacent entries must not fit into one.
      for (let i = 1; i < log.entries.length; i++) {
        const [before, after] = [log.entries[i - 1]!, log.entries[i]!];
        const bytes = [...before.commands, after.commands[0]!].reduce(
          (sum, command) => sum + (command as SetCommand).value.length + 64,
          0,
        );
        assert.ok(bytes > maxBatchBytes, 'cut before it was full');
      }
      let at = 0;
      log.entries.forEach((entry, number) => {
        entry.commands.forEach((_, i) => {
          assert.equal(replies[at++]!.revision, (number + 1) * 1000 + i);
        });
      });
    }),
    { numRuns: 40 },
  );
});

test('above the limit, a write fails with busy; one that is larger than the limit is accepted if no others wait', async () => {
  const { log, commit } = make(1_000);
  const large = commit.append(set('large', 5_000));
  await assert.rejects(commit.append(set('more')), (error: unknown) => {
    assert.ok(error instanceof DcacheError);
    assert.equal(error.code, 'busy');
    return true;
  });
  await large;
  await commit.append(set('later'));
  assert.deepEqual(log.entries.map(keysOf), [['large'], ['later']]);
});

test('a failed entry rejects all its commands with the same error, and no others', async () => {
  const { log, commit } = make();
  log.isImmediate = false;
  const first = commit.append(set('a', 900_000));
  const second = commit.append(set('b', 900_000));
  await turn();
  assert.equal(log.settle.length, 2);
  log.settle[0]!(new DcacheError('unknown-outcome', 'lost'));
  log.settle[1]!([{ type: ReplyType.ok, revision: 5 }]);
  await assert.rejects(first, { code: 'unknown-outcome' });
  assert.deepEqual(await second, { type: ReplyType.ok, revision: 5 });
});

test('an exception of the log or codec rejects the commands of that entry, and other entries continue', async () => {
  const time = new LogTime(new HandClock());
  const throwing = new WriteBatcher(
    () => {
      throw new Error('out of order');
    },
    time,
    1_000_000,
  );
  await assert.rejects(throwing.append(set('a')), /out of order/);

  const { log, commit } = make();
  const wrong: Command = { ...set('a', 1_048_500), ttlMs: -1 };
  const results = await Promise.allSettled([commit.append(wrong), commit.append(set('b', 1_000))]);
  assert.equal(results[0]!.status, 'rejected', 'a ttl below zero cannot be written');
  assert.equal(results[1]!.status, 'fulfilled');
  assert.deepEqual(log.entries.map(keysOf), [['b']]);
});

test('if the log returns fewer replies than commands, this is an internal error', async () => {
  const { log, commit } = make();
  log.isImmediate = false;
  const both = Promise.allSettled([commit.append(set('a')), commit.append(set('b'))]);
  await turn();
  log.settle[0]!([{ type: ReplyType.ok, revision: 1 }]);
  for (const result of await both) {
    assert.ok(result.status === 'rejected' && result.reason instanceof DcacheError);
    assert.equal(result.reason.code, 'internal');
  }
});

test('a new leader appends entries only after it has applied those of earlier leaders', async () => {
  const log = new FakeLog();
  const time = new LogTime(new HandClock());
  let settle = (): void => {};
  const settled = new Promise<void>((resolve) => {
    settle = resolve;
  });
  const commit = new WriteBatcher(log.propose, time, maxBatchBytes, {
    log: { isLeader: true, settled: () => settled, beforeTurn: setImmediate },
  });
  const written = commit.append(set('a'));
  const timed = commit.appendTime();
  await turn();
  assert.deepEqual(log.entries.map(keysOf), []);
  // The last entry of the previous leader, whose clock was ahead.
  const stampMs = time.nowMs() + 3_600_000;
  time.observe(stampMs);
  settle();
  await Promise.all([written, timed]);
  assert.deepEqual(
    log.entries.map((entry) => entry.stampMs >= stampMs),
    [true, true],
  );
});

test('after large batches, a small one waits for more commands, but not long', async () => {
  const { log, commit } = make();
  const many = Array.from({ length: 20 }, (_, i) => set(`key${i}`));
  await commit.appendAll(many);
  const first = commit.appendAll(many.slice(0, 10));
  await turn();
  const second = commit.appendAll(many.slice(10));
  await Promise.all([first, second]);
  assert.deepEqual(
    log.entries.map(({ commands }) => commands.length),
    [20, 20],
  );
  await commit.append(set('alone'));
  assert.equal(log.entries.length, 3);
});

test('a computed write waits for more clients, too', async () => {
  const { log, commit } = make();
  await commit.appendAll(Array.from({ length: 20 }, (_, i) => set(`key${i}`)));
  let clients = 10;
  const done = commit.appendComputed(
    () => set(`for ${clients}`),
    () => clients,
  );
  await turn();
  clients = 20;
  await done;
  assert.deepEqual(keysOf(log.entries[1]!), ['for 20']);
});

test('a small batch does not wait if the turns of the event loop are long', async () => {
  const { log, clock, commit } = make();
  await commit.appendAll(Array.from({ length: 20 }, (_, i) => set(`key${i}`)));
  void commit.append(set('alone'));
  await turn();
  assert.equal(log.entries.length, 1);
  clock.pass(1);
  await turn();
  assert.equal(log.entries.length, 2);
});

test('a few clients do not wait for each other', async () => {
  const { log, commit } = make();
  await commit.appendAll([set('a'), set('b'), set('c')]);
  void commit.append(set('d'));
  await turn();
  assert.equal(log.entries.length, 2);
});

test('a command that is invalid or too large fails alone, also if another node has sent it', async () => {
  const { log, commit } = make();
  const commands = [set('a'), { ...set('b'), ttlMs: 2 ** 63 }, set('k'.repeat(65_537)), set('c')];
  const settled = await commit.appendAll(commands);
  assert.deepEqual(
    settled.map(({ reply, error }) => reply?.type ?? (error as DcacheError).code),
    [ReplyType.ok, 'bad-argument', 'too-large', ReplyType.ok],
  );
  assert.deepEqual(log.entries.map(keysOf), [['a', 'c']]);
});

test('a computed write sees all earlier entries applied, and comes before the writes that have waited with it', async () => {
  const { log, commit } = make();
  log.isImmediate = false;
  void commit.append(set('before'));
  await turn();
  const stamps: number[] = [];
  void commit.append(set('after'));
  void commit.appendComputed((stampMs) => set(`computed ${stamps.push(stampMs)}`));
  await turn(5);
  assert.deepEqual([log.entries.map(keysOf), stamps], [[['before']], []]);
  log.settle[0]!([{ type: ReplyType.ok, revision: 1 }]);
  await turn(5);
  assert.deepEqual(log.entries.map(keysOf), [['before'], ['computed 1'], ['after']]);
  assert.deepEqual(stamps, [log.entries[1]!.stampMs]);
});

test('a computed write that waits for near caches holds up no other write, and is computed again', async () => {
  const log = new FakeLog();
  const state = { clear: () => {}, computed: 0, open: 0 };
  const cleared = new Promise<void>((resolve) => {
    state.clear = resolve;
  });
  const admit = () => ({ cleared: state.open++ === 0 ? cleared : undefined, end: () => void state.open-- });
  const commit = new WriteBatcher(log.propose, new LogTime(new HandClock()), 1_000, { near: { admit } });
  const done = commit.appendComputed(() => set(`computed ${++state.computed}`));
  await turn();
  await commit.append(set('other'));
  assert.equal(state.open, 1, 'no near cache may get the key again');
  state.clear();
  await done;
  assert.deepEqual([log.entries.map(keysOf), state.open], [[['other'], ['computed 2']], 0]);
});

test('a node that has lost its leadership computes nothing, and waits for none of its entries', async () => {
  const log = new FakeLog();
  log.isImmediate = false;
  const state = { isLeader: true, settled: () => undefined, beforeTurn: setImmediate };
  const commit = new WriteBatcher(log.propose, new LogTime(new HandClock()), 1_000, { log: state });
  void commit.append(set('never applied'));
  await turn();
  const refused = assert.rejects(
    commit.appendComputed(() => assert.fail('the write was computed')),
    NotAppendedError,
  );
  await turn(3);
  state.isLeader = false;
  commit.onLeaderChange();
  await refused;
});

for (const isConfirmed of [true, false])
  test(`no entry passes a computed write that waits for a confirmation, which ${isConfirmed ? 'comes' : 'fails'}`, async () => {
    const [log, clock] = [new FakeLog(), new HandClock()];
    let end = (): void => {};
    const confirmations = [
      new Promise<void>((resolve, reject) => {
        end = isConfirmed ? resolve : () => reject(new NotAppendedError('the term has ended'));
      }),
    ];
    const commit = new WriteBatcher(log.propose, new LogTime(clock), 1e6, {
      clock,
      confirm: () => confirmations.pop(),
    });
    const computed: SetCommand[] = [];
    const compute = (key: string) => commit.appendComputed(() => computed[computed.push(set(key)) - 1]);
    const first = Promise.allSettled([compute('long'), compute('next'), commit.append(set('a'))]);
    await turn();
    const later = [commit.appendTime(), commit.append(set('b'))];
    await turn();
    await assert.rejects(commit.append(set('large', 1e6)), { code: 'busy' });
    assert.deepEqual([log.entries.length, computed.length], [0, 1]);
    computed[0]!.value.fill(9);
    end();
    const [[long]] = await Promise.all([first, ...later]);
    assert.equal(long.status, isConfirmed ? 'fulfilled' : 'rejected');
    assert.deepEqual(log.entries.flatMap(keysOf), [...(isConfirmed ? ['long'] : []), 'a', 'next', 'b']);
    assert.deepEqual([computed.length, (log.entries[0]!.commands[0] as SetCommand).value[0]], [2, 0]);
  });
