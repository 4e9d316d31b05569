import { dirname } from 'node:path';
import { assert, type Random, SeededRandom } from '#base';
import type { DiskFile, FileSystem } from '../disk/file-system.ts';
import { RaftError } from '../errors.ts';

/** A device writes a sector completely or not at all. */
const sectorBytes = 512;

/**
 * A simulated disk for tests. It distinguishes written data from durable data, and can simulate faults:
 *
 * - `crash()` is a power failure. Of the sectors written since the last sync of a file, an arbitrary subset survives.
 *   Of the files created, renamed or removed since the last sync of a directory, an arbitrary prefix survives. A
 *   directory can disappear with its contents if its parent was not synced.
 * - `endProcess()` is a `kill -9`. The written data can still be read, but is not durable.
 * - `failNextSync()` fails one sync like Linux: the error is reported once, the unwritten data is lost, and the next
 *   sync of the same file succeeds (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).
 * - `capacityBytes` is the size of the disk. Writes that need more reject with `ENOSPC`.
 * - `flipBit()` simulates corruption.
 *
 * `mount()` returns the file system for one process. After a crash or `endProcess()`, all its calls reject. All
 * operations are synchronous internally: promises resolve in the next microtask, unless `holdSyncs` delays the syncs.
 */
export class SimulatedDisk {
  /** The size of the disk. Tests may change it at any time. */
  capacityBytes: number;
  /** While true, syncs wait for `releaseSyncs()`. */
  holdSyncs = false;
  /** Number of completed file syncs. */
  syncs = 0;

  readonly #random: Random;
  readonly #directories = new Map<string, Directory>();
  /** Incremented when the simulated process ends, which invalidates its mounts, open files and locks. */
  #generation = 0;
  #syncsToFail = 0;
  #syncWaiters: (() => void)[] = [];

  constructor(options: { random?: Random; capacityBytes?: number } = {}) {
    this.#random = options.random ?? new SeededRandom(1);
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY;
  }

  /** The file system for a new process. */
  mount(): FileSystem {
    const generation = this.#generation;
    const ifAlive = async <T>(run: () => T): Promise<T> => {
      if (generation !== this.#generation) throw systemError('EIO', 'the process has exited');
      return run();
    };
    return {
      makeDirectory: (path) => ifAlive(() => this.makeDirectory(path)),
      list: (path) => ifAlive(() => this.list(path)),
      open: (path, mode) => ifAlive(() => this.open(path, mode)),
      rename: (from, to) => ifAlive(() => this.rename(from, to)),
      remove: (path) => ifAlive(() => this.remove(path)),
      syncDirectory: (path) => ifAlive(() => this.syncDirectory(path)),
      lock: (path) => ifAlive(() => this.lock(path)),
    };
  }

  makeDirectory(path: string): void {
    if (this.#directories.has(path) || isRoot(path)) return;
    this.makeDirectory(dirname(path));
    this.#directories.set(path, {
      names: new Map(),
      durable: new Map(),
      changes: [],
      isNameDurable: false,
      lockGeneration: undefined,
    });
  }

  list(path: string): string[] {
    return [...this.#directoryAt(path).names.keys()];
  }

  open(path: string, mode: 'create' | 'read' | 'write'): DiskFile {
    if (mode === 'create') this.#create(path);
    return new SimulatedFile(this, this.#inode(path), path);
  }

  rename(from: string, to: string): void {
    const [directory, oldName] = this.#split(from);
    const [target, newName] = this.#split(to);
    assert(directory === target, 'a rename must stay in the same directory');
    const inode = directory.names.get(oldName);
    if (inode === undefined) throw systemError('ENOENT', from);
    directory.names.delete(oldName);
    directory.names.set(newName, inode);
    directory.changes.push((names) => {
      names.delete(oldName);
      names.set(newName, inode);
    });
  }

  remove(path: string): void {
    const [directory, name] = this.#split(path);
    if (!directory.names.has(name)) throw systemError('ENOENT', path);
    this.#setName(directory, name, undefined);
  }

  syncDirectory(path: string): void {
    for (const [child, directory] of this.#directories) if (dirname(child) === path) directory.isNameDurable = true;
    if (isRoot(path)) return;
    const directory = this.#directoryAt(path);
    directory.durable = new Map(directory.names);
    directory.changes = [];
  }

  lock(path: string): () => Promise<void> {
    const directory = this.#directoryAt(path);
    const generation = this.#generation;
    if (directory.lockGeneration === generation) throw new RaftError('foreign', `${path} is locked`);
    directory.lockGeneration = generation;
    return async () => {
      if (directory.lockGeneration === generation) directory.lockGeneration = undefined;
    };
  }

  /** The total size of all files. */
  get usedBytes(): number {
    let used = 0;
    for (const directory of this.#directories.values())
      for (const inode of directory.names.values()) used += inode.bytes.length;
    return used;
  }

  /** Simulates a power failure: ends the processes, and randomly keeps or loses whatever was not synced. */
  crash(): void {
    this.endProcess();
    for (const [path, { isNameDurable }] of [...this.#directories]) {
      if (isNameDurable || this.#random.below(2) === 0) continue;
      for (const child of [...this.#directories.keys()])
        if (child === path || child.startsWith(`${path}/`)) this.#directories.delete(child);
    }
    for (const directory of this.#directories.values()) {
      const survivingCount = this.#random.below(directory.changes.length + 1);
      for (const change of directory.changes.slice(0, survivingCount)) change(directory.durable);
      directory.changes = [];
      directory.names = new Map(directory.durable);
      for (const inode of directory.names.values()) this.#tear(inode);
    }
  }

  /** Simulates killing all processes. The page cache survives, and held syncs never complete. */
  endProcess(): void {
    this.#generation++;
    this.#syncWaiters = [];
    this.holdSyncs = false;
  }

  /** Makes the next `count` file syncs fail with `EIO` and lose the unsynced data. */
  failNextSync(count = 1): void {
    this.#syncsToFail += count;
  }

  /** Number of syncs that are waiting for `releaseSyncs()`. */
  get heldSyncs(): number {
    return this.#syncWaiters.length;
  }

  /** Completes the syncs that `holdSyncs` delayed. */
  releaseSyncs(): void {
    const waiters = this.#syncWaiters;
    this.#syncWaiters = [];
    for (const release of waiters) release();
  }

  /** Flips the lowest bit of the byte at `position`, in both the durable and the cached data. */
  flipBit(path: string, position: number): void {
    const inode = this.#inode(path);
    inode.bytes[position]! ^= 1;
    if (position < inode.durable.length) inode.durable[position]! ^= 1;
  }

  /** A copy of the current content of the file. */
  contents(path: string): Uint8Array {
    return this.#inode(path).bytes.slice();
  }

  /** Replaces bytes of a file durably, to simulate any damage. */
  overwrite(path: string, position: number, bytes: Uint8Array): void {
    const inode = this.#inode(path);
    inode.bytes.set(bytes, position);
    inode.durable = inode.bytes.slice();
  }

  /** Shortens a file durably. */
  truncate(path: string, length: number): void {
    const inode = this.#inode(path);
    inode.bytes = inode.bytes.slice(0, length);
    inode.durable = inode.bytes.slice();
  }

  /** @internal Lets an open file detect that its process has ended. */
  get generation(): number {
    return this.#generation;
  }

  /** @internal Extends a file to at least `size` bytes. Throws `ENOSPC` if they do not fit. */
  grow(inode: Inode, size: number, path: string): void {
    const extraBytes = size - inode.bytes.length;
    if (extraBytes <= 0) return;
    if (this.usedBytes + extraBytes > this.capacityBytes) throw systemError('ENOSPC', path);
    const bytes = new Uint8Array(size);
    bytes.set(inode.bytes);
    inode.bytes = bytes;
  }

  /** @internal Makes a file's dirty sectors durable, subject to `holdSyncs` and `failNextSync`. */
  async sync(inode: Inode, path: string): Promise<void> {
    // A sync promises nothing about the writes that arrive while it runs.
    const bytesAtStart = this.holdSyncs ? inode.bytes.slice() : inode.bytes;
    if (this.holdSyncs) await new Promise<void>((resolve) => this.#syncWaiters.push(resolve));
    if (this.#syncsToFail > 0) {
      this.#syncsToFail--;
      inode.dirty.clear();
      throw systemError('EIO', path);
    }
    if (inode.durable.length !== inode.bytes.length) {
      const durable = new Uint8Array(inode.bytes.length);
      durable.set(inode.durable.subarray(0, durable.length));
      inode.durable = durable;
    }
    for (const sector of inode.dirty) {
      copySector(bytesAtStart, inode.durable, sector);
      const isUnchanged =
        bytesAtStart === inode.bytes ||
        Buffer.compare(sectorOf(bytesAtStart, sector), sectorOf(inode.bytes, sector)) === 0;
      if (isUnchanged) inode.dirty.delete(sector);
    }
    this.syncs++;
  }

  /** Applies a power failure to one file: each unsynced sector is randomly kept or lost. */
  #tear(inode: Inode): void {
    const survivingBytes = new Uint8Array(inode.bytes.length);
    survivingBytes.set(inode.durable.subarray(0, survivingBytes.length));
    let size = inode.durable.length;
    for (const sector of inode.dirty) {
      if (this.#random.below(2) === 0) continue;
      copySector(inode.bytes, survivingBytes, sector);
      size = Math.max(size, Math.min(survivingBytes.length, (sector + 1) * sectorBytes));
    }
    inode.bytes = survivingBytes.slice(0, size);
    inode.durable = inode.bytes.slice();
    inode.dirty = new Set();
  }

  /** Binds `name` to `inode`, or removes it if `inode` is undefined. This is durable only after `syncDirectory`. */
  #setName(directory: Directory, name: string, inode: Inode | undefined): void {
    const change = (names: Map<string, Inode>): void => {
      if (inode === undefined) names.delete(name);
      else names.set(name, inode);
    };
    change(directory.names);
    directory.changes.push(change);
  }

  #create(path: string): void {
    const [directory, name] = this.#split(path);
    if (directory.names.has(name)) throw systemError('EEXIST', path);
    this.#setName(directory, name, { bytes: new Uint8Array(0), durable: new Uint8Array(0), dirty: new Set() });
  }

  #inode(path: string): Inode {
    const [directory, name] = this.#split(path);
    const inode = directory.names.get(name);
    if (inode === undefined) throw systemError('ENOENT', path);
    return inode;
  }

  #split(path: string): [Directory, string] {
    const lastSlash = path.lastIndexOf('/');
    return [this.#directoryAt(path.slice(0, lastSlash)), path.slice(lastSlash + 1)];
  }

  #directoryAt(path: string): Directory {
    const directory = this.#directories.get(path);
    if (directory === undefined) throw systemError('ENOENT', path);
    return directory;
  }
}

interface Directory {
  names: Map<string, Inode>;
  /** The names that are guaranteed to survive a power failure. */
  durable: Map<string, Inode>;
  /** Changes since the last sync of the directory, in order. */
  changes: ((names: Map<string, Inode>) => void)[];
  /** Whether its name in the parent directory is durable. */
  isNameDurable: boolean;
  /** The generation of the process that has the lock. */
  lockGeneration: number | undefined;
}

interface Inode {
  /** The content that a process reads. */
  bytes: Uint8Array;
  /** The content that is guaranteed to survive a power failure. */
  durable: Uint8Array;
  /** Sectors that were written since the last sync. */
  dirty: Set<number>;
}

class SimulatedFile implements DiskFile {
  readonly #disk: SimulatedDisk;
  readonly #inode: Inode;
  readonly #path: string;
  readonly #generation: number;

  constructor(disk: SimulatedDisk, inode: Inode, path: string) {
    this.#disk = disk;
    this.#inode = inode;
    this.#path = path;
    this.#generation = disk.generation;
  }

  async size(): Promise<number> {
    return this.#inode.bytes.length;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    this.#write(bytes, position);
  }

  /** Like the real implementation, this returns false while a sync is running. */
  tryWrite(bytes: Uint8Array, position: number): boolean {
    const isReady = this.#disk.heldSyncs === 0 && this.#generation === this.#disk.generation;
    if (isReady) this.#write(bytes, position);
    return isReady;
  }

  #write(bytes: Uint8Array, position: number): void {
    this.#assertProcessAlive();
    this.#disk.grow(this.#inode, position + bytes.length, this.#path);
    this.#inode.bytes.set(bytes, position);
    const last = Math.floor((position + bytes.length - 1) / sectorBytes);
    for (let sector = Math.floor(position / sectorBytes); sector <= last; sector++) this.#inode.dirty.add(sector);
  }

  writeUnsynced(bytes: Uint8Array, position: number): Promise<void> {
    return this.write(bytes, position);
  }

  async writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    await this.write(bytes, position);
    await this.sync();
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    return this.readSync(into, position);
  }

  readSync(into: Uint8Array, position: number): number {
    this.#assertProcessAlive();
    const part = this.#inode.bytes.subarray(position, position + into.length);
    into.set(part);
    return part.length;
  }

  async sync(): Promise<void> {
    this.#assertProcessAlive();
    await this.#disk.sync(this.#inode, this.#path);
    this.#assertProcessAlive();
  }

  async close(): Promise<void> {}

  #assertProcessAlive(): void {
    if (this.#generation !== this.#disk.generation) throw systemError('EBADF', this.#path);
  }
}

/** Whether `path` is the root directory, which always exists and contains only directories. */
function isRoot(path: string): boolean {
  return dirname(path) === path;
}

function copySector(from: Uint8Array, to: Uint8Array, sector: number): void {
  to.set(sectorOf(from, sector), sector * sectorBytes);
}

function sectorOf(bytes: Uint8Array, sector: number): Uint8Array {
  return bytes.subarray(sector * sectorBytes, (sector + 1) * sectorBytes);
}

function systemError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
