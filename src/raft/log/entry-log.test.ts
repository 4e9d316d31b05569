import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Entry, EntryType } from '../core/message.ts';
import { ArchivedEntry, EntryArchive } from './entry-archive.ts';
import { EntryLog, entryWeight } from './entry-log.ts';

const entry = (index: number, bytes: number, fill = index): Entry => ({
  index,
  term: fill,
  type: EntryType.normal,
  data: new Uint8Array(bytes).fill(fill),
});

test('a log returns its entries unchanged while it archives, replaces and removes others', async () => {
  const size = fc.constantFrom(0, 1, 30_000, 65_536, 65_537);
  const change = fc.record({
    kind: fc.constantFrom('append', 'append', 'append', 'replace', 'compact', 'compact', 'reset'),
    sizes: fc.array(size, { minLength: 1, maxLength: 30, size: 'max' }),
    share: fc.integer({ min: 0, max: 100 }),
  });
  let archived = 0;
  await fc.assert(
    fc.property(fc.array(change, { minLength: 12, maxLength: 12 }), (changes) => {
      const log = new EntryLog();
      const read: [Entry, Entry][] = [];
      let model: Entry[] = [];
      let fill = 0;
      for (const { kind, sizes, share } of changes) {
        const place = Math.floor((model.length * share) / 100);
        if (kind === 'compact') {
          log.compact(log.firstIndex + place - 1);
          model = model.slice(place);
        } else if (kind === 'reset') {
          log.reset(log.firstIndex + place, 1);
          model = [];
        } else {
          if (kind === 'replace') model = model.slice(0, place);
          const added = sizes.map((bytes, at) => entry(log.firstIndex + model.length + at, bytes, ++fill));
          log.append(added);
          log.archive(log.lastIndex);
          model.push(...added);
        }
        const entries = log.slice(log.firstIndex, log.lastIndex + 1, Number.POSITIVE_INFINITY)!;
        assert.deepEqual(entries, model);
        assert.equal(
          log.sizeBytes,
          model.reduce((sum, one) => sum + entryWeight(one), 0),
        );
        archived += entries.filter((one, at) => one !== model[at]).length;
        if (model[0]) read.push([entries[0]!, model[0]]);
      }
      for (const [got, expected] of read) assert.deepEqual(got, expected, 'an entry that was read stays valid');
    }),
    { numRuns: 40 },
  );
  assert.ok(archived > 100, `${archived} entries were read from the archive`);
});

test('a log archives no entry after the given index', () => {
  const log = new EntryLog();
  const entries = Array.from({ length: 100 }, (_, at) => entry(at + 1, 30_000));
  log.append(entries);
  log.archive(10);
  assert.notEqual(log.at(10), entries[9]);
  assert.equal(log.at(11), entries[10]);
});

test('an archive reuses the memory of removed entries, and of no others', () => {
  const archive = new EntryArchive();
  const add = (index: number): ArchivedEntry => archive.add(entry(index, 65_536)) as ArchivedEntry;
  const kept = Array.from({ length: 40 }, (_, at) => add(at + 1));
  assert.ok(kept[0] instanceof ArchivedEntry);
  archive.release(7);
  for (let index = 41; index <= 48; index++) add(index);
  assert.deepEqual(
    kept.slice(0, 9).map((one) => one.toEntry().data[0]),
    [41, 42, 43, 44, 5, 6, 7, 8, 9],
  );
});
