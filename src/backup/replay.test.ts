import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { fromUtf8, hostLimits, utf8 } from '#base';
import { type Command, CommandType, encodeLogEntry } from '#protocol/commands';
import { CacheStateMachine } from '#state';
import { turn } from '#testing';
import { Archive, type Head, type RecordDraft } from './archive.ts';
import { audit } from './audit.ts';
import { abandonClaim, claim, claimAfter } from './claim.ts';
import { EntryBuffer } from './entry-buffer.ts';
import { BackupError, UnknownKeyError } from './errors.ts';
import { listBackup, rebuild, verifyObjects } from './inspect.ts';
import { encodeObject, hashOf, type Position } from './record.ts';
import { prune } from './retention.ts';
import { rewind } from './rewind.ts';
import type { Content, ObjectStorage } from './storage.ts';

class MemoryStorage implements ObjectStorage {
  readonly url = 'memory://';
  readonly objects: Map<string, Uint8Array>;

  constructor(objects: Iterable<readonly [string, Uint8Array]> = []) {
    this.objects = new Map(objects);
  }

  async get(name: string) {
    return this.objects.get(name);
  }

  async put(name: string, { chunks }: Content) {
    this.objects.set(name, Buffer.concat(chunks));
  }

  async create(name: string, content: Content) {
    return !this.objects.has(name) && this.put(name, content).then(() => true);
  }

  async delete(name: string) {
    this.objects.delete(name);
  }

  async *list(folder: string, after = '') {
    const names = [...this.objects.keys()].filter(
      (name) => name.startsWith(`${folder}/`) && name > `${folder}/${after}`,
    );
    yield* names.sort().map((name) => name.slice(folder.length + 1));
  }
}

const set = (key: string, value: string): Command => ({
  ...{ type: CommandType.set, key: utf8(key), value: utf8(value), ttlMs: 0, flags: 0 },
});

/** A cluster whose entry number N has the log time N seconds, and sets the keys `last` and `kN`. */
class Writer {
  readonly storage = new MemoryStorage();
  readonly archive = new Archive(this.storage);
  readonly machine = new CacheStateMachine({});
  readonly buffer = new EntryBuffer(1_000_000);
  head: Head | undefined;
  readonly #cluster: string;

  constructor(cluster: string) {
    this.#cluster = cluster;
  }

  get position(): Position {
    const { index, stampMs } = this.buffer.last;
    return { index, stampMs, revision: this.machine.revision, hash: this.machine.store.stateHash() };
  }

  write(count: number): this {
    for (let left = count; left > 0; left--) {
      const index = this.buffer.last.index + 1;
      const commands = [set('last', `${index}`), set(`k${index}`, this.#cluster)];
      const data = encodeLogEntry({ stampMs: 1_000 * index, commands });
      this.machine.apply({ data });
      this.buffer.add(index, data);
    }
    return this;
  }

  async upload(kind: 'entries' | 'checkpoint' | 'replacement', more: Partial<RecordDraft> = {}): Promise<void> {
    const { archive, position, head } = this;
    const timeMs = position.stampMs;
    const snapshot = kind === 'entries' ? undefined : await archive.upload(this.machine.snapshot().chunks(), timeMs);
    const content =
      kind === 'replacement' ? { snapshot } : { entries: this.buffer.borrowEntriesAfter(head!.position)! };
    this.head = await archive.append(head, { cluster: this.#cluster, term: 1, timeMs, position, ...content, ...more });
    if (snapshot) await archive.publishCheckpoint(this.head!, snapshot);
  }
}

/** Records end at the entries 2, 4, 6, 8, 10, 12 and 14. That of 10 replaces the state, so 9 is missing. */
async function history(cluster = 'a'): Promise<Writer> {
  const writer = new Writer(cluster);
  for (const kind of ['replacement', 'entries', 'checkpoint', 'entries', 'replacement', 'entries', 'entries'] as const)
    await writer.write(2).upload(kind);
  return writer;
}

/** The number of the last entry in the state of a time. Checks that the state has exactly the entries until that one. */
async function lastAt(storage: ObjectStorage, untilMs?: number): Promise<number> {
  const { machine, timeMs, entries } = await rebuild(new Archive(storage), { untilMs });
  const last = Number(fromUtf8(machine.read(utf8('last'))!.value));
  for (let at = 1; at <= last; at++) assert.equal(fromUtf8(machine.read(utf8(`k${at}`))!.value), 'a');
  assert.deepEqual([entries, timeMs], [last + 1, 1_000 * last]);
  return last;
}

/** The retention of a writer that has run all the time. */
const since = (nowMs: number) => ({ nowMs: nowMs + 100_000, uptimeMs: nowMs + 100_000, retentionMs: 100_000 });

test('a backup gives the state of each time, to the entry', async () => {
  const { storage } = await history();
  assert.equal(await lastAt(storage), 14);
  for (let second = 2; second <= 15; second++)
    assert.equal(await lastAt(storage, 1_000 * second), second === 9 ? 8 : Math.min(14, second));
  await assert.rejects(lastAt(storage, 1_999), { code: 'not-found', message: /begins at 1970-01-01T00:00:02.000Z/ });
  await assert.rejects(lastAt(new MemoryStorage()), { code: 'not-found' });
});

test('the time of a restored state is not after the requested time, even if its upload was', async () => {
  const writer = await history();
  await writer.write(1).upload('entries', { timeMs: 20_000 });
  const { timeMs, entries } = await rebuild(writer.archive, { untilMs: 16_000 });
  assert.deepEqual({ timeMs, entries }, { timeMs: 16_000, entries: 16 });
});

test('a cut, changed, missing or exchanged object gives a named earlier state or an error, never a mixed state', async () => {
  const [{ storage: whole }, { storage: foreign }] = [await history(), await history('b')];
  const [names, foreignObjects] = [[...whole.objects.keys()], [...foreign.objects.values()]];
  const outcomes = new Set<string>();
  for (const [at, name] of names.entries()) {
    const bytes = whole.objects.get(name)!;
    const flipped = (offset: number): Uint8Array => bytes.map((byte, i) => (i === offset ? byte ^ 1 : byte));
    const cut = [0, 10, bytes.length - 1].map((length) => bytes.subarray(0, length));
    const exchanged = [foreignObjects[at], whole.objects.get(names[(at + 1) % names.length]!)];
    for (const damaged of [undefined, ...cut, ...[0, 11, 20, bytes.length - 40].map(flipped), ...exchanged]) {
      const storage = new MemoryStorage(whole.objects);
      if (damaged) storage.objects.set(name, damaged);
      else storage.objects.delete(name);
      const outcome = await lastAt(storage).catch(async (error) => {
        assert.equal(error.code, 'damaged', error.stack);
        const time = /backup-restore --at (\S+)/.exec(error.message)![1]!;
        assert.equal(1_000 * (await lastAt(storage, Date.parse(time))), Date.parse(time));
        return 'error';
      });
      // Nothing shows that the last record has existed.
      if (outcome !== 'error') assert.equal(outcome, !damaged && at === names.length - 1 ? 12 : 14, name);
      outcomes.add(`${outcome}`);
    }
  }
  assert.deepEqual([...outcomes].sort(), ['12', '14', 'error']);
});

test('a backup without its log or without its snapshots is damaged, not empty', async () => {
  const { storage, archive, head } = await history();
  await prune(archive, head!, since(10_000));
  for (const folder of ['log', 'snapshots', 'parts']) {
    const rest = new MemoryStorage([...storage.objects].filter(([name]) => !name.startsWith(folder)));
    if (folder === 'log') assert.equal(await lastAt(rest), 10);
    else await assert.rejects(lastAt(rest), { code: 'damaged', message: /is missing/ });
  }
});

test('entries that do not lead to the state of their writer are refused', async () => {
  const writer = await history();
  await writer.write(1).upload('entries', { entries: [] });
  await assert.rejects(lastAt(writer.storage), /did not reproduce the state of its writer/);
});

test('the check finds damage that the latest state does not need', async () => {
  const { storage, archive } = await history();
  storage.objects.delete('log/0000000000000002');
  const damage: string[] = [];
  const onDamage = ({ message }: Error): void => void damage.push(message);
  assert.equal(await verifyObjects(archive, onDamage, () => {}), 13);
  const times = (await listBackup(archive, onDamage)).map(({ kind, timeMs }) => `${kind} ${timeMs}`);
  assert.deepEqual(times, ['snapshot 2000', 'snapshot 6000', 'snapshot 10000', 'latest 14000']);
  assert.deepEqual(damage, ['memory:///log/0000000000000002 is missing']);
});

test('the progress of the check counts finished reads', async () => {
  const { archive } = await history();
  const fractions: number[] = [];
  await verifyObjects(archive, assert.ifError, (_, fraction) => fractions.push(fraction));
  assert.equal(fractions.at(-1), 1);
  assert.deepEqual(
    fractions,
    fractions.map((_, at) => (at + 1) / fractions.length),
  );
});

test('old objects are deleted, and every state since the given time stays', async () => {
  const { storage, archive, head } = await history();
  await storage.put('log/.DS_Store', { chunks: [] });
  assert.equal(await prune(archive, head!, since(5_999)), 0);
  assert.equal(await prune(archive, head!, since(7_000)), 4);
  assert.equal(await lastAt(storage, 7_000), 7);
  await assert.rejects(lastAt(storage, 5_000), { code: 'not-found' });
  await prune(archive, head!, since(Number.MAX_SAFE_INTEGER));
  assert.deepEqual([await lastAt(storage), storage.objects.size], [14, 6]);
});

test('the retention keeps an earlier snapshot in place of one that cannot be read', async () => {
  const writer = await history();
  await writer.write(1).upload('checkpoint');
  const { storage, archive, head } = writer;
  storage.objects.set([...storage.objects.keys()].findLast((name) => name.startsWith('parts/'))!, utf8('cut'));
  const reported: boolean[] = [];
  await prune(archive, head!, { ...since(20_000), onDamage: (_, isLatest) => reported.push(isLatest) });
  assert.deepEqual([await lastAt(storage), (await archive.checkpoints()).length, reported], [15, 2, [true]]);
});

test('a writer whose clock is far ahead deletes nothing until the retention has really passed', async () => {
  const { archive, head } = await history();
  const retention = { nowMs: 1e9, retentionMs: 60_000 };
  assert.equal(await prune(archive, head!, { ...retention, uptimeMs: 50_000 }), 0);
  await prune(archive, head!, { ...retention, uptimeMs: 60_000 });
  assert.equal((await archive.checkpoints()).length, 1);
});

test('the retention counts the time that earlier processes have seen pass', async () => {
  const writer = await history();
  for (let run = 0; run < 10; run++) await writer.write(5).upload('entries');
  const { archive, head } = writer;
  await prune(archive, head!, { nowMs: head!.timeMs, uptimeMs: 0, retentionMs: 40_000 });
  assert.equal((await archive.checkpoints()).length, 1);
});

test('the retention downloads no snapshot that has a successor on the same day, but misses none of its parts', async (t) => {
  const { storage, archive, head } = await history();
  const { id } = (await archive.checkpoints())[1]!;
  const lacking = new MemoryStorage([...storage.objects].filter(([name]) => !name.startsWith(`parts/${id}`)));
  assert.equal(await prune(new Archive(lacking), head!, since(7_000)), 0);
  const get = t.mock.method(storage, 'get');
  assert.equal(await prune(archive, head!, since(7_000)), 4);
  assert.deepEqual(
    get.mock.calls.map(({ arguments: [name] }) => name.split('/')[0]),
    ['snapshots'],
  );
});

test('a replay survives a prune before any of its reads', async () => {
  for (let reads = 0; reads < 5; reads++) {
    const writer = await history();
    const { storage, archive } = writer;
    let left = reads;
    const get = async (name: string): Promise<Uint8Array | undefined> => {
      if (left-- === 0) {
        await writer.write(1).upload('checkpoint');
        await prune(archive, writer.head!, since(20_000));
      }
      return storage.get(name);
    };
    assert.equal(await lastAt(Object.assign(Object.create(storage), { get })), 15);
  }
});

test('the audit reports each deleted object without which the latest state is lost', async () => {
  const { storage: whole, archive, head } = await history();
  await prune(archive, head!, since(20_000));
  assert.deepEqual(await audit(archive, head!), { missing: undefined, records: 2 });
  for (const name of whole.objects.keys()) {
    const rest = new MemoryStorage([...whole.objects].filter(([other]) => other !== name));
    assert.equal((await audit(new Archive(rest), head!)).missing, name.startsWith('snapshots') ? 'a snapshot' : name);
  }
});

test('of two new writers each gets its turn, and the old one is shut out', async () => {
  const writer = await history();
  const { archive, position } = writer;
  const take = (cluster: string): Promise<Head> => {
    const begin = async () => ({ cluster, term: 0, timeMs: 0, position });
    return claim(archive, { cluster, takeoverMs: 150, follow: () => archive.head(), begin });
  };
  const [first, second] = (await Promise.all([take('b'), take('c')])).sort((a, b) => a.sequence - b.sequence);
  assert.deepEqual(second!.predecessors, [first!.cluster, 'a']);
  assert.equal(await archive.handoverRequester(), second!.cluster);
  await writer.write(1).upload('entries');
  assert.equal(writer.head, undefined);
});

test('each heartbeat of the writer restarts the failover timeout of a new writer', async () => {
  const { archive, position } = await history();
  const lastHeartbeatMs = 3_000;
  let nowMs = 0;
  const after = (delayMs: number, run: () => void) => {
    nowMs += delayMs;
    const isHeartbeatDue = nowMs <= lastHeartbeatMs && nowMs % 500 === 0;
    void (isHeartbeatDue ? archive.renewSignal('heartbeat') : Promise.resolve()).then(run);
    return () => {};
  };
  const begin = async () => ({ cluster: 'b', term: 0, timeMs: 0, position });
  const clock = { monotonicMs: () => nowMs, after };
  await claim(archive, { cluster: 'b', takeoverMs: 1_000, follow: () => archive.head(), begin, clock });
  assert.equal(nowMs, lastHeartbeatMs + 1_000);
});

test('an earlier state becomes the latest one of a backup whose end is damaged, with new revisions', async () => {
  const { storage, archive } = await history();
  storage.objects.set('log/0000000000000007', utf8('cut'));
  await rewind(archive, (await rebuild(archive, { untilMs: 3_000 })).machine, { takeoverMs: 0 });
  const { machine } = await rebuild(archive);
  assert.deepEqual([machine.keyCount, machine.revision > 28, (await archive.head())!.isReleased], [4, true, true]);
  assert.equal(await lastAt(storage, 12_000), 12);
});

test('the buffer gives exactly the entries after a position of its history, and stays within its limit', () => {
  const writer = new Writer('a').write(3);
  const { buffer, position } = writer;
  assert.deepEqual(buffer.borrowEntriesAfter(position), []);
  writer.write(5_000);
  assert.equal(Buffer.concat(buffer.borrowEntriesAfter(position)!).readUInt32BE(4), 4);
  assert.equal(buffer.borrowEntriesAfter({ ...position, stampMs: 3_001 }), undefined);
  const later = writer.position;
  buffer.dropThrough(later.index);
  writer.write(1);
  assert.deepEqual([buffer.borrowEntriesAfter(position), buffer.borrowEntriesAfter(later)?.length], [undefined, 1]);
  const [uploading] = buffer.borrowEntriesAfter(later)!;
  const before = uploading!.slice();
  writer.write(30_000);
  assert.deepEqual(uploading, before);
  assert.deepEqual([buffer.borrowEntriesAfter(later), buffer.bytes <= 1_000_000], [undefined, true]);
  // Entries of Raft itself lie between the last write and a snapshot.
  buffer.restart({ ...later, index: later.index + 2 });
  assert.deepEqual(
    [buffer.borrowEntriesAfter(later), buffer.borrowEntriesAfter({ ...later, hash: 'other' })],
    [[], undefined],
  );
});

test('a backup of format 1 opens', async () => {
  // Never write this file again: add one for each new format.
  const path = new URL('./fixtures/format-1.json', import.meta.url);
  const files = Object.entries<string>(JSON.parse(readFileSync(path, 'utf8')));
  const storage = new MemoryStorage(files.map(([name, text]) => [name, Buffer.from(text, 'base64')]));
  assert.deepEqual([await lastAt(storage), await lastAt(storage, 7_000)], [14, 7]);
});

test('a backup of a later format is refused as such, not as damaged', async () => {
  const { storage } = await history();
  const content = Buffer.concat((await encodeObject({})).chunks.slice(0, -1));
  content.writeUInt32BE(3, 8);
  await storage.put('log/0000000000000008', { chunks: [content, (await hashOf([content])).digest()] });
  await assert.rejects(lastAt(storage), { code: 'unsupported', message: /written by a newer version \(format 3/ });
});

test('a standby claims the backup only if no record has followed the record that it saw', async () => {
  const writer = await history();
  const { archive } = writer;
  const begin = async () => ({ cluster: 'b', term: 0, timeMs: 0, position: writer.position });
  const options = { cluster: 'b', takeoverMs: 0, follow: () => archive.head(), begin };
  const seen = writer.head!.hash;
  await writer.write(1).upload('entries');
  assert.equal(await claimAfter(archive, seen, options), undefined);
  assert.equal((await claimAfter(archive, writer.head!.hash, options))?.cluster, 'b');
  assert.equal(await archive.handoverRequester(), 'b');
});

test('a failed start releases the backup only if it was released before and the new cluster has not served', async () => {
  for (const [name, wasReleased, cluster, term, isReleased] of [
    ['after a handover', true, 'b', 0, true],
    ['after a crash', false, 'b', 0, false],
    ['after serving', true, 'b', 1, false],
    ['after the claim of another cluster', true, 'c', 0, false],
  ] as const) {
    const writer = new Writer('a');
    await writer.write(1).upload('replacement', { isReleased: wasReleased });
    const { archive, head, position } = writer;
    await archive.requestHandover(cluster);
    await archive.append(head, { cluster, term, timeMs: 0, position });
    await abandonClaim(archive, 'b');
    assert.equal(Boolean((await archive.head())!.isReleased), isReleased, name);
    assert.equal(await archive.handoverRequester(), cluster, name);
  }
});

test('an audit reports a damaged checkpoint, but does not mistake an outage or an unknown key for damage', async () => {
  const { archive, storage, head } = await history();
  const { name } = (await archive.checkpoints()).at(-1)!;
  storage.objects.set(name, utf8('cut'));
  assert.equal((await audit(archive, head!)).missing, name);
  storage.get = () => Promise.reject(new BackupError('storage', 'unreachable'));
  await assert.rejects(audit(archive, head!), /unreachable/);
  storage.get = () => Promise.reject(new UnknownKeyError('unknown key'));
  assert.equal((await audit(archive, head!)).missing, undefined);
});

test('a failed snapshot upload leaves no parts', async (t) => {
  for (const failure of ['source', 'response']) {
    const storage = new MemoryStorage();
    const put = storage.put.bind(storage);
    t.mock.method(storage, 'put', async (name: string, content: Content) => {
      // The upload is still running when the source fails.
      await turn();
      await put(name, content);
      if (failure === 'response') throw new Error('the response failed');
    });
    function* chunks(): Iterable<Uint8Array> {
      yield new Uint8Array(hostLimits().buffers.backupPartBytes);
      if (failure === 'source') throw new Error('the source failed');
    }
    await assert.rejects(new Archive(storage).upload(chunks(), 1_000), { message: `the ${failure} failed` });
    await turn();
    assert.deepEqual([...storage.objects.keys()], [], failure);
  }
});
