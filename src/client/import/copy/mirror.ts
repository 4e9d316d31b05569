import { PayloadError, ServerError } from '#protocol';
import { keyCounts, sumOf } from '../../redis/wire.ts';
import {
  compareLibraries,
  type ExpectedKey,
  expiryToleranceMs,
  findDifferences,
  isPermanent,
  newDigest,
} from '../comparison/compare.ts';
import { formatCount, type Report } from '../report/report.ts';
import { PagedValue } from '../source/paged-value.ts';
import type { Source } from '../source/source.ts';
import { readLibraries } from '../source/source-extras.ts';
import type { SourceKey } from '../source/source-key.ts';
import type { Target } from '../target/target.ts';
import { visitShifted } from '../time/shifted-times.ts';
import { CopiedKeys } from './copied-keys.ts';
import type { KeyWriter } from './key-writer.ts';

/** How far an inexact expiry time may move between two reads without counting as a change. */
const inexactExpiryDriftMs = expiryToleranceMs / 2;
/** Counts any difference in the expiry time as a change. */
const noExpiryDrift = 0;

export interface MirrorOptions {
  readonly writer: KeyWriter;
  readonly report: Report;
  /** Undefined in a dry run that cannot reach the cluster. */
  readonly target: Target | undefined;
  /** The only database to copy. Undefined means all. */
  readonly database: number | undefined;
}

export interface PassOptions {
  /** Called after each chunk, with the number of keys read and the total. It can reject to cancel the pass. */
  readonly onProgress: (read: number, total: number) => Promise<void> | void;
  /** Whether to also compare each key with the target, and report the differences. */
  readonly isComparing?: boolean;
}

/**
 * Copies keys and function libraries from a running server, and compares them with the target. A key is written or
 * deleted only if it has changed in the source since it was last copied, so every step is idempotent. A pass is one
 * full scan of the source. (docs/design/commands.md#import-and-export)
 */
export class Mirror {
  readonly #options: MirrorOptions;
  readonly #copiedKeys = new CopiedKeys();
  /** The source databases discovered so far, including any that have since been emptied. */
  readonly #databases = new Set<number>();
  /** The code of the function libraries that were last copied, by name. */
  #libraries = new Map<string, Uint8Array>();
  /** How many data losses in the target have been repaired. */
  #repairedLosses = 0;
  /** The running total during `countChanges`, and undefined at all other times. */
  #changeCount: number | undefined;
  /** The number of values written and keys deleted so far. */
  writes = 0;
  deletions = 0;

  constructor(options: MirrorOptions) {
    this.#options = options;
  }

  /** The number of keys known to exist in the source. */
  get size(): number {
    return this.#copiedKeys.size;
  }

  get hasAllDatabases(): boolean {
    return this.#options.database === undefined;
  }

  /**
   * Flushes the pending writes, and checks whether the target has lost keys since the last call. If so, makes the next
   * pass rewrite every key and library, and returns true.
   */
  async resetIfTargetLostKeys(): Promise<boolean> {
    const { target, writer } = this.#options;
    await writer.flush();
    await target!.refresh();
    if (target!.losses === this.#repairedLosses) return false;
    this.#repairedLosses = target!.losses;
    this.#copiedKeys.invalidateChecksums();
    this.#libraries = new Map();
    writer.loadedLibraries.clear();
    return true;
  }

  /**
   * Runs `copy`, and counts the keys and libraries that have changed in the source. A key counts only if it also
   * differs from the target, because its checksum can change while its value stays the same. A key that has expired on
   * both sides therefore does not count.
   */
  async countChanges(copy: () => Promise<void>): Promise<number> {
    this.#changeCount = 0;
    try {
      await copy();
      return this.#changeCount;
    } finally {
      this.#changeCount = undefined;
    }
  }

  /** Scans the whole source, copies changed keys, and deletes copied keys that the source no longer has. */
  async runPass(source: Source, { onProgress, isComparing = false }: PassOptions): Promise<void> {
    const { report, writer } = this.#options;
    const scans: { address: string; database: number }[] = [];
    let keysRead = 0;
    let total = 0;
    for (const address of source.primaries)
      for (const [database, count] of await this.#discoverDatabases(source, address)) {
        scans.push({ address, database });
        total += count;
      }
    this.#copiedKeys.beginPass();
    if (isComparing) {
      report.compared = 0;
      report.permanentKeys = 0;
      report.different.clear();
    }
    const permanentKeys = isComparing ? await this.#countPermanent(source) : 0;
    for (const { address, database } of scans)
      for await (const page of source.pages(address, database))
        for await (const keys of source.read(address, database, page)) {
          // SCAN can return a key twice. Compare only the keys that this pass has not seen yet.
          const unseenKeys = isComparing
            ? keys.filter((entry) => !this.#copiedKeys.has(entry) || this.#copiedKeys.isUnseen(entry))
            : [];
          await this.#copy(keys, source.hasExactTimes(address) ? noExpiryDrift : inexactExpiryDriftMs);
          if (isComparing) await this.#compare(source, address, unseenKeys);
          keysRead += keys.length;
          await onProgress(keysRead, total);
        }
    await writer.flush();
    // SCAN returned keys although `INFO` counted none, so the server may be hiding its databases.
    if (total === 0 && keysRead > 0 && this.hasAllDatabases)
      await this.#noteHiddenDatabases(source, source.primaries[0]!);
    // Detect an incomplete SCAN. Count again first, because keys may have been deleted during the pass.
    if (keysRead < permanentKeys && keysRead < (await this.#countPermanent(source)))
      report.problems.add(
        `SCAN returned ${formatCount(keysRead, 'key')}, but the source reports ${permanentKeys} without a TTL`,
      );
    if (this.#copiedKeys.hasUnseen) await this.#deleteRemovedKeys(source);
    await this.copyLibraries(source);
  }

  /** Rereads these keys from every copied database, and writes or deletes those that have changed. */
  async refresh(source: Source, address: string, names: readonly Uint8Array[]): Promise<void> {
    await this.#discoverDatabases(source, address);
    for (const database of this.#databases)
      for await (const keys of source.read(address, database, names)) await this.#copy(keys, noExpiryDrift);
    await this.#options.writer.flush();
  }

  /** Loads new and changed function libraries into the target, and deletes those that the source has dropped. */
  async copyLibraries(source: Source): Promise<void> {
    const { writer, target } = this.#options;
    const { libraries: current } = await readLibraries(source);
    for (const [name, previousCode] of this.#libraries) {
      const code = current.get(name);
      if (code && Buffer.compare(code, previousCode) === 0) continue;
      this.#libraries.delete(name);
      writer.loadedLibraries.delete(name);
      await target!.write([{ database: 0, args: ['FUNCTION', 'DELETE', name] }]);
      if (this.#changeCount !== undefined) this.#changeCount++;
    }
    for (const [name, code] of current) {
      if (this.#libraries.has(name)) continue;
      writer.library(code);
      if (this.#changeCount !== undefined) this.#changeCount++;
    }
    this.#libraries = current;
    await writer.loadLibraries();
  }

  compareLibraries(): Promise<void> {
    const { target, writer, report } = this.#options;
    return compareLibraries(target!, writer.loadedLibraries, report);
  }

  /** Reports keys that exist only in the target. */
  async reportTargetOnlyKeys(): Promise<void> {
    for await (const { database, page } of this.#options.target!.pages())
      for (const key of page)
        if (!this.#copiedKeys.has({ database, key }) && !this.#options.target!.isFence({ database, key }))
          this.#options.report.different.add(
            { database, key },
            `it exists only in ${this.#options.report.direction.product}`,
          );
  }

  /** Adds a server's databases to `#databases`, and returns their key counts. Omits databases that the URL excludes. */
  async #discoverDatabases(source: Source, address: string): Promise<Map<number, number>> {
    const { database: selectedDatabase, report } = this.#options;
    const counts = await source.keyCounts(address);
    // A proxy may leave the databases out of INFO.
    if (!counts.has(selectedDatabase ?? 0)) counts.set(selectedDatabase ?? 0, 0);
    for (const database of counts.keys())
      if (selectedDatabase === undefined || selectedDatabase === database) this.#databases.add(database);
      else {
        counts.delete(database);
        report.notes.add(`database ${database} is not imported, because the URL ends with /${selectedDatabase}`);
      }
    return counts;
  }

  /** Adds a note if `INFO` lists no databases. Call it only after the server has returned keys. */
  async #noteHiddenDatabases(source: Source, address: string): Promise<void> {
    if ((await source.keyCounts(address)).size > 0) return;
    this.#options.report.notes.add(
      `INFO on ${address} lists no databases, so only database 0 is imported; to import another database, use --merge and append its number to the URL`,
    );
  }

  /** Returns the number of keys without a TTL in the databases being copied, according to the source's `INFO`. */
  async #countPermanent(source: Source): Promise<number> {
    const counts: number[] = [];
    for (const address of source.primaries) {
      const info = await source.fetchInfo(address, 'keyspace');
      for (const [database, count] of keyCounts(info))
        if (this.#databases.has(database)) counts.push(count - keyCounts(info, 'expires').get(database)!);
    }
    return sumOf(counts);
  }

  /**
   * Writes or deletes each key that has changed since it was copied. An expiry time that has moved by at most
   * `maxExpiryDriftMs` is not a change.
   */
  async #copy(keys: readonly SourceKey[], maxExpiryDriftMs: number): Promise<void> {
    const { writer, report } = this.#options;
    // A large value must be read once for its checksum, in order to tell whether it has changed.
    for (const entry of keys)
      if (entry.payload instanceof PagedValue && (this.#copiedKeys.has(entry) || this.#changeCount !== undefined))
        await entry.payload.measure();
    if (this.#changeCount !== undefined) {
      const changed = keys.filter((entry) =>
        entry.payload
          ? this.#copiedKeys.differs(entry, checksumOf(entry), entry.expiresAtMs, maxExpiryDriftMs)
          : this.#copiedKeys.has(entry),
      );
      this.#changeCount += (await this.#findDifferences(changed)).filter(([, fault]) => fault).length;
    }
    for (const entry of keys) {
      const { payload, database, key } = entry;
      if (payload instanceof ServerError) report.skipped.add(entry, payload.message);
      else if (payload === null) {
        report.skipped.delete(entry);
        if (!this.#copiedKeys.remove(entry)) continue;
        writer.delete({ database, key });
        this.deletions++;
      } else {
        const wasCopied = this.#copiedKeys.has(entry);
        if (!this.#copiedKeys.record(entry, checksumOf(entry), entry.expiresAtMs, maxExpiryDriftMs)) continue;
        report.skipped.delete(entry);
        const isWritten =
          payload instanceof PagedValue ? await this.#copyPages(entry, payload) : writer.restore(entry, payload);
        if (!isWritten && wasCopied) writer.delete({ database, key });
        this.writes++;
      }
    }
    await writer.advance();
  }

  /**
   * Copies a large value and records its checksum. Until the copy is complete, the recorded checksum is deliberately
   * wrong, because the source may fail between two pages.
   */
  async #copyPages(entry: SourceKey, value: PagedValue): Promise<boolean> {
    this.#copiedKeys.record(entry, ~value.checksum, entry.expiresAtMs, noExpiryDrift);
    const isWritten = await this.#options.writer.writePages(entry, value.parts());
    this.#copiedKeys.record(entry, value.checksum, entry.expiresAtMs, noExpiryDrift);
    return isWritten;
  }

  /** Compares keys of one database with the target, and adds the results to the report. */
  async #compare(source: Source, address: string, keys: readonly SourceKey[]): Promise<void> {
    const { report } = this.#options;
    const results = await this.#findDifferences(keys.filter(({ payload }) => payload));
    const mismatched = results.filter(([, fault]) => fault).map(([{ key }]) => key);
    report.permanentKeys += results.filter(([entry, fault]) => !fault && isPermanent(entry)).length;
    report.compared! += keys.filter((entry) => entry.payload && !report.skipped.has(entry)).length;
    // Copy and compare mismatched keys again, because they may have changed between the two reads.
    for await (const reread of source.read(address, keys[0]?.database ?? 0, mismatched)) {
      await this.#copy(reread, inexactExpiryDriftMs);
      for (const [entry, fault] of await this.#findDifferences(reread))
        if (fault) report.different.add(entry, fault);
        else if (isPermanent(entry)) report.permanentKeys++;
    }
  }

  /** Returns each key with its difference, if any. Omits keys that are already reported as skipped or incomplete. */
  async #findDifferences(keys: readonly SourceKey[]): Promise<(readonly [ExpectedKey, string | undefined])[]> {
    const { writer, report, target } = this.#options;
    if (keys.length === 0) return [];
    await writer.flush();
    const expected = keys.filter((entry) => report.isFullyCopied(entry)).map((entry) => expectedOf(entry, target!));
    const faults = await findDifferences(target!, expected);
    return expected.map((entry, at) => [entry, faults[at]]);
  }

  /**
   * Deletes keys that the source no longer has. Their names come from the target, because `CopiedKeys` has only hashes.
   */
  async #deleteRemovedKeys(source: Source): Promise<void> {
    for await (const { database, page } of this.#options.target!.pages()) {
      const unseen = page.filter((key) => this.#copiedKeys.isUnseen({ database, key }));
      for await (const keys of source.read(source.primaries[0]!, database, unseen))
        await this.#copy(keys, noExpiryDrift);
      await this.#options.writer.flush();
    }
    this.#copiedKeys.removeUnseen();
  }
}

/**
 * Returns a value's checksum. For a `DUMP` payload, it combines the CRC at the end with the clock offset (`shiftMs`),
 * so that a new offset causes the key to be copied again.
 */
function checksumOf({ payload, shiftMs }: SourceKey): number {
  if (payload instanceof PagedValue) return payload.checksum;
  if (!(payload instanceof Uint8Array)) return 0;
  let word = 0;
  for (let at = Math.max(0, payload.length - 4); at < payload.length; at++) word = (word << 8) | payload[at]!;
  return word ^ shiftMs;
}

/** Computes the state that a source key should have in the target. */
function expectedOf({ database, key, expiresAtMs, payload, shiftMs }: SourceKey, target: Target): ExpectedKey {
  const digest = payload instanceof PagedValue ? payload.digest! : newDigest(target);
  try {
    if (payload instanceof Uint8Array) visitShifted(payload, shiftMs, (part) => digest.add(part));
  } catch (error) {
    // Ignore a corrupt payload here, because `KeyWriter` reports it.
    if (!(error instanceof PayloadError)) throw error;
  }
  return { database, key, expiresAtMs, digest };
}
