import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { HandClock, seedCount, turn } from '#testing';
import type { Entry, HardState } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { allOf, entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage } from './disk-storage.ts';

// Tests every possible damage to a small log. Afterwards the content must be correct, or an error must name the file.

const directory = '/log';
type Files = ReadonlyMap<string, Uint8Array>;

interface Content {
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  readonly snapshot: string | undefined;
}

function open(disk: SimulatedDisk, clock?: HandClock): Promise<DiskStorage> {
  const random = new SeededRandom(7);
  return DiskStorage.open({
    directory,
    fileSystem: disk.mount(),
    segmentBytes: 65_536,
    random,
    ...(clock && { clock }),
  });
}

function filesOf(disk: SimulatedDisk): Files {
  return new Map(disk.list(directory).map((name) => [name, disk.contents(`${directory}/${name}`)]));
}

/** A disk that contains only these files, all of them durable. */
async function diskWith(files: Files): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  disk.makeDirectory(directory);
  for (const [name, bytes] of files) {
    const file = disk.open(`${directory}/${name}`, 'create');
    if (bytes.length > 0) await file.write(bytes, 0);
    await file.sync();
  }
  disk.syncDirectory(directory);
  return disk;
}

/** Everything that a new process reads. */
async function read(disk: SimulatedDisk): Promise<Content> {
  const storage = await open(disk);
  try {
    const stored = await storage.openSnapshot();
    let snapshot = stored && '';
    if (stored) for await (const chunk of stored.chunks()) snapshot += Buffer.from(chunk).toString();
    return { entries: allOf(storage), hardState: storage.initialState().hardState, snapshot };
  } finally {
    await storage.close();
  }
}

/** A log of a few short writes and a snapshot, with the files and the content after each write. */
async function sample(): Promise<{ files: Files; content: Content; steps: { files: Files; content: Content }[] }> {
  const disk = new SimulatedDisk();
  const storage = await open(disk);
  const steps: { files: Files; content: Content }[] = [];
  const note = (): void => {
    const { hardState } = storage.initialState();
    steps.push({ files: filesOf(disk), content: { entries: allOf(storage), hardState, snapshot: undefined } });
  };
  await storage.append(entriesOf(1, 1, 2), { term: 1, vote: 2, commit: 0 });
  note();
  await storage.append(entriesOf(1, 3, 3, 1_100), { term: 1, vote: 2, commit: 2 });
  note();
  // Another leader replaces the last entry.
  await storage.append(entriesOf(2, 3, 4, 20), { term: 2, vote: 3, commit: 2 });
  note();
  await writeState(storage, metadataOf(2, 1), 'the state of two entries');
  await storage.close();
  return { files: filesOf(disk), content: await read(await diskWith(filesOf(disk))), steps };
}

const withFile = (files: Files, name: string, bytes: Uint8Array): Files => new Map([...files, [name, bytes]]);

/**
 * Opens the damaged log. The content must be one of `allowed`, or an error must name the file. Returns which one
 * happened.
 */
async function judge(files: Files, name: string, allowed: readonly Content[], what: string): Promise<'right' | 'told'> {
  let found: Content;
  try {
    found = await read(await diskWith(files));
  } catch (error) {
    assert.ok(error instanceof RaftError, `${what}: ${String((error as Error).stack)}`);
    assert.ok(error.message.includes(name), `${what}: the error does not name the file: ${error.message}`);
    return 'told';
  }
  const text = JSON.stringify(found);
  assert.ok(
    allowed.some((content) => JSON.stringify(content) === text),
    `${what}: a silent loss: ${text}`,
  );
  return 'right';
}

test('a write that ends at any byte leaves the old or the new log; one that ends at a sector boundary never causes an error', async () => {
  const { steps } = await sample();
  for (const [at, after] of steps.entries()) {
    const before = steps[at - 1];
    if (before === undefined) continue;
    for (const [name, written] of after.files) {
      const old = before.files.get(name);
      if (old === undefined) continue;
      const first = written.findIndex((byte, position) => byte !== old[position]);
      const last = written.findLastIndex((byte, position) => byte !== old[position]);
      for (let end = first; first !== -1 && end <= last + 1; end++) {
        const torn = old.slice();
        torn.set(written.subarray(first, end), first);
        const allowed = [before.content, after.content];
        const result = await judge(withFile(before.files, name, torn), name, allowed, `write ${at} up to byte ${end}`);
        // A device writes each sector completely or not at all.
        if (end % 512 === 0) assert.equal(result, 'right', `write ${at} up to byte ${end}`);
      }
    }
  }
});

test('a file that ends at any byte is complete, or an error names it', async () => {
  const { files, content } = await sample();
  for (const [name, bytes] of files) {
    const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
    // Only zeros follow the last frame.
    for (let length = 0; length <= Math.min(bytes.length, end + 600); length++)
      await judge(withFile(files, name, bytes.slice(0, length)), name, [content], `${name} of ${length} bytes`);
  }
});

test('a flipped bit has no effect, or an error names the file', async () => {
  const { files, content } = await sample();
  for (const [name, bytes] of files) {
    const end = Math.min(bytes.length, bytes.findLastIndex((byte) => byte !== 0) + 600);
    for (let at = 0; at < end; at++)
      for (let turn = 0; turn < seedCount(8, 1); turn++) {
        const bit = (at + turn) % 8;
        const rotten = bytes.slice();
        rotten[at]! ^= 1 << bit;
        await judge(withFile(files, name, rotten), name, [content], `bit ${bit} of byte ${at} of ${name}`);
      }
  }
});

test('any failed sync ends the log with an error that names the file, and no acknowledged data is lost', async () => {
  for (let failing = 0, isOver = false; !isOver; failing++) {
    const disk = new SimulatedDisk();
    let storage = await open(disk);
    const syncs = disk.syncs;
    let acknowledged = 0;
    let failure: unknown;
    for (let index = 1; index <= 150 && failure === undefined; index++) {
      if (disk.syncs >= syncs + failing) disk.failNextSync();
      await storage.append(entriesOf(1, index, index, 1_000), undefined).then(
        () => {
          acknowledged = index;
        },
        (error: unknown) => {
          failure = error;
        },
      );
    }
    isOver = failing > 160;
    if (failure !== undefined) {
      assert.ok(failure instanceof RaftError && failure.code === 'io', String(failure));
      assert.match(failure.message, /\/log\/log-\d+\.wal/);
      await assert.rejects(storage.append(entriesOf(1, acknowledged + 1, acknowledged + 1), undefined));
    }
    disk.crash();
    disk.failNextSync(0);
    storage = await open(disk);
    assert.ok(storage.lastIndex() >= acknowledged, `sync ${failing}: ${storage.lastIndex()} of ${acknowledged}`);
    await storage.close();
  }
});

test('on a disk of any size, a full disk refuses or delays writes, and no acknowledged data is lost', async () => {
  for (let capacityBytes = 0; capacityBytes <= 400_000; capacityBytes += (5 * 4_096) / seedCount(5)) {
    const disk = new SimulatedDisk({ capacityBytes });
    const clock = new HandClock();
    let acknowledged = 0;
    const storage = await open(disk, clock).catch((error: unknown) => {
      assert.ok(error instanceof RaftError && error.code === 'disk-full', String(error));
      assert.match(error.message, /\/log: not enough disk space/);
    });
    if (storage !== undefined) {
      for (let index = 1; index <= 400 && acknowledged === index - 1; index++) {
        const written = storage.append(entriesOf(1, index, index, 1_000), undefined);
        written.then(
          () => {
            acknowledged = index;
          },
          () => {},
        );
        await turn(20);
      }
      assert.ok(acknowledged === 400 || storage.isFull, `${capacityBytes} bytes: it stands still and does not say why`);
    }
    disk.crash();
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    const after = await open(disk);
    assert.ok(after.lastIndex() >= acknowledged, `${capacityBytes} bytes: ${after.lastIndex()} of ${acknowledged}`);
    await after.close();
  }
});
