import { PayloadError, ServerError } from '@dcache/protocol';
import { keyCounts, sumOf } from '../../redis/wire.js';
import {
  compareLibraries,
  differences,
  type Expected,
  isPermanent,
  newDigest,
  toleranceMs,
} from '../comparison/compare.js';
import { amount, type Report } from '../report/report.js';
import { PagedValue } from '../source/paged-value.js';
import type { Source } from '../source/source.js';
import { readLibraries } from '../source/source-extras.js';
import type { SourceKey } from '../source/source-key.js';
import type { Target } from '../target/target.js';
import { visitShifted } from '../time/shifted-times.js';
import { CopiedKeys } from './copied-keys.js';
import type { KeyWriter } from './key-writer.js';

export interface MirrorOptions {
  readonly writer: KeyWriter;
  readonly report: Report;
  readonly target: Target | undefined;
  /** The only database to copy. Undefined means all. */
  readonly database: number | undefined;
}

export interface PassOptions {
  /** Called after each chunk, with the number of keys read and the total. It can reject to cancel the pass. */
  readonly between: (read: number, total: number) => Promise<void> | void;
  readonly isComparing?: boolean;
}

/**
 * Copies keys of a running server. It writes or deletes a key only if the key has changed in the source since its last
 * copy. So repeating any step does no harm. (docs/design/commands.md#import-and-export)
 */
export class Mirror {
  readonly #options: MirrorOptions;
  readonly #copied = new CopiedKeys();
  /** The databases that have had keys. */
  readonly #databases = new Set<number>();
  #libraries = new Map<string, Uint8Array>();
  /** How many data losses in the target have been repaired. */
  #losses = 0;
  /** The running total during `countChanges`. */
  #changes: number | undefined;
  /** The number of values written, and of keys that were deleted. */
  writes = 0;
  deletions = 0;

  constructor(options: MirrorOptions) {
    this.#options = options;
  }

  /** The number of keys that the source has, as far as it is known. */
  get size(): number {
    return this.#copied.size;
  }

  get hasAllDatabases(): boolean {
    return this.#options.database === undefined;
  }

  /** Returns whether the cluster has lost keys since the last call. The next pass then writes all of them again. */
  async checkTarget(): Promise<boolean> {
    const { target, writer } = this.#options;
    await writer.flush();
    await target!.check();
    if (target!.losses === this.#losses) return false;
    this.#losses = target!.losses;
    this.#copied.forgetValues();
    this.#libraries = new Map();
    writer.loaded.clear();
    return true;
  }

  /**
   * Runs `copy`, and counts the keys and libraries that have changed in the source. Neither a new checksum alone nor an
   * expiry counts as a change.
   */
  async countChanges(copy: () => Promise<void>): Promise<number> {
    this.#changes = 0;
    try {
      await copy();
      return this.#changes;
    } finally {
      this.#changes = undefined;
    }
  }

  /** Reads all keys, and deletes those that are gone. */
  async pass(source: Source, { between, isComparing = false }: PassOptions): Promise<void> {
    const { report, writer } = this.#options;
    const parts: { address: string; database: number }[] = [];
    let read = 0;
    let total = 0;
    for (const address of source.primaries)
      for (const [database, count] of await this.#countsOf(source, address)) {
        parts.push({ address, database });
        total += count;
      }
    this.#copied.beginPass();
    if (isComparing) {
      [report.compared, report.lasting] = [0, 0];
      report.different.clear();
    }
    const lasting = isComparing ? await this.#countLasting(source) : 0;
    for (const { address, database } of parts)
      for await (const page of source.pages(address, database))
        for await (const keys of source.read(address, database, page)) {
          const fresh = isComparing ? keys.filter((one) => !this.#copied.has(one) || this.#copied.isUnseen(one)) : [];
          await this.#copy(keys, source.hasExactTimes(address) ? 0 : toleranceMs / 2);
          if (isComparing) await this.#compare(source, address, fresh);
          read += keys.length;
          await between(read, total);
        }
    await writer.flush();
    if (total === 0 && read > 0 && this.hasAllDatabases) await this.#noteHiddenDatabases(source, source.primaries[0]!);
    if (read < lasting && read < (await this.#countLasting(source)))
      report.problems.add(`SCAN returned ${amount(read, 'key')}, but the source reports ${lasting} without a TTL`);
    if (this.#copied.hasUnseen) await this.#deleteGone(source);
    await this.copyLibraries(source);
  }

  /** Copies these keys of all databases. */
  async refresh(source: Source, address: string, names: readonly Uint8Array[]): Promise<void> {
    await this.#countsOf(source, address);
    for (const database of this.#databases)
      for await (const keys of source.read(address, database, names)) await this.#copy(keys, 0);
    await this.#options.writer.flush();
  }

  async copyLibraries(source: Source): Promise<void> {
    const { writer, target } = this.#options;
    const { libraries: now } = await readLibraries(source);
    for (const [name, before] of this.#libraries) {
      const code = now.get(name);
      if (code && Buffer.compare(code, before) === 0) continue;
      this.#libraries.delete(name);
      writer.loaded.delete(name);
      await target!.write([{ database: 0, args: ['FUNCTION', 'DELETE', name] }]);
      if (this.#changes !== undefined) this.#changes++;
    }
    for (const [name, code] of now) {
      if (this.#libraries.has(name)) continue;
      writer.library(code);
      if (this.#changes !== undefined) this.#changes++;
    }
    this.#libraries = now;
    await writer.loadLibraries();
  }

  compareLibraries(): Promise<void> {
    const { target, writer, report } = this.#options;
    return compareLibraries(target!, writer.loaded, report);
  }

  /** Reports the keys that only the cluster has. */
  async reportOwnKeys(): Promise<void> {
    for await (const { database, page } of this.#options.target!.pages())
      for (const key of page)
        if (!this.#copied.has({ database, key }) && !this.#options.target!.isFence({ database, key }))
          this.#options.report.different.add(
            { database, key },
            `it exists only in ${this.#options.report.direction.product}`,
          );
  }

  /** The databases of a server that are copied, with the numbers of their keys. */
  async #countsOf(source: Source, address: string): Promise<Map<number, number>> {
    const { database: only, report } = this.#options;
    const counts = await source.keyCounts(address);
    // A proxy may leave the databases out of INFO.
    if (!counts.has(only ?? 0)) counts.set(only ?? 0, 0);
    for (const database of counts.keys())
      if ((only ?? database) === database) this.#databases.add(database);
      else if (counts.delete(database))
        report.notes.add(`database ${database} is not imported, because the URL ends with /${only}`);
    return counts;
  }

  /** Call it after a server has returned keys. */
  async #noteHiddenDatabases(source: Source, address: string): Promise<void> {
    if ((await source.keyCounts(address)).size > 0) return;
    this.#options.report.notes.add(
      `INFO on ${address} lists no databases, so only database 0 is imported; to import another database, use --merge and append its number to the URL`,
    );
  }

  /** The number of keys without a TTL that the source counts in the databases that are copied. */
  async #countLasting(source: Source): Promise<number> {
    const counts: number[] = [];
    for (const address of source.primaries) {
      const info = await source.infoOf(address, 'keyspace');
      for (const [database, count] of keyCounts(info))
        if (this.#databases.has(database)) counts.push(count - keyCounts(info, 'expires').get(database)!);
    }
    return sumOf(counts);
  }

  async #copy(keys: readonly SourceKey[], expiryToleranceMs: number): Promise<void> {
    const { writer, report } = this.#options;
    for (const one of keys)
      if (one.payload instanceof PagedValue && (this.#copied.has(one) || this.#changes !== undefined))
        await one.payload.measure();
    if (this.#changes !== undefined) {
      const changed = keys.filter((one) =>
        one.payload
          ? this.#copied.differs(one, checksumOf(one), one.expiresAtMs, expiryToleranceMs)
          : this.#copied.has(one),
      );
      this.#changes += (await this.#compared(changed)).filter(([, fault]) => fault).length;
    }
    for (const one of keys) {
      const { payload, database, key } = one;
      if (payload instanceof ServerError) report.skipped.add(one, payload.message);
      else if (payload === null) {
        report.skipped.delete(one);
        if (!this.#copied.remove(one)) continue;
        writer.delete({ database, key });
        this.deletions++;
      } else {
        const wasCopied = this.#copied.has(one);
        if (!this.#copied.note(one, checksumOf(one), one.expiresAtMs, expiryToleranceMs)) continue;
        report.skipped.delete(one);
        const isWritten =
          payload instanceof PagedValue ? await this.#copyPages(one, payload) : writer.restore(one, payload);
        if (!isWritten && wasCopied) writer.delete({ database, key });
        this.writes++;
      }
    }
    await writer.advance();
  }

  /**
   * Records the checksum of the written value. Until the value is complete, the recorded checksum is deliberately
   * wrong, because the source may fail between two pages.
   */
  async #copyPages(one: SourceKey, value: PagedValue): Promise<boolean> {
    this.#copied.note(one, ~value.checksum, one.expiresAtMs, 0);
    const isWritten = await this.#options.writer.writePages(one, value.parts());
    this.#copied.note(one, value.checksum, one.expiresAtMs, 0);
    return isWritten;
  }

  async #compare(source: Source, address: string, keys: readonly SourceKey[]): Promise<void> {
    const { report } = this.#options;
    const results = await this.#compared(keys.filter(({ payload }) => payload));
    const doubtful = results.filter(([, fault]) => fault).map(([{ key }]) => key);
    report.lasting += results.filter(([one, fault]) => !fault && isPermanent(one)).length;
    report.compared! += keys.filter((one) => one.payload && !report.skipped.has(one)).length;
    // A key can have changed between the reads of the two sides.
    for await (const again of source.read(address, keys[0]?.database ?? 0, doubtful)) {
      await this.#copy(again, toleranceMs / 2);
      for (const [one, fault] of await this.#compared(again))
        if (fault) report.different.add(one, fault);
        else if (isPermanent(one)) report.lasting++;
    }
  }

  /** Returns each key with its difference, if any. Omits keys that are already reported as skipped or incomplete. */
  async #compared(keys: readonly SourceKey[]): Promise<(readonly [Expected, string | undefined])[]> {
    const { writer, report, target } = this.#options;
    if (keys.length === 0) return [];
    await writer.flush();
    const expected = keys.filter((one) => report.isWhole(one)).map((one) => expectedOf(one, target!));
    const faults = await differences(target!, expected);
    return expected.map((one, at) => [one, faults[at]]);
  }

  /** Only hashes are stored here, so the names of the keys that a pass has not seen must come from the target. */
  async #deleteGone(source: Source): Promise<void> {
    for await (const { database, page } of this.#options.target!.pages()) {
      const unseen = page.filter((key) => this.#copied.isUnseen({ database, key }));
      for await (const keys of source.read(source.primaries[0]!, database, unseen)) await this.#copy(keys, 0);
      await this.#options.writer.flush();
    }
    this.#copied.removeUnseen();
  }
}

/** A payload ends with its checksum. */
function checksumOf({ payload, shiftMs }: SourceKey): number {
  if (payload instanceof PagedValue) return payload.checksum;
  return payload instanceof Uint8Array
    ? payload.subarray(-4).reduce((word, byte) => (word << 8) | byte, 0) ^ shiftMs
    : 0;
}

function expectedOf({ database, key, expiresAtMs, payload, shiftMs }: SourceKey, target: Target): Expected {
  const digest = payload instanceof PagedValue ? payload.digest! : newDigest(target);
  try {
    if (payload instanceof Uint8Array) visitShifted(payload, shiftMs, (part) => digest.add(part));
  } catch (error) {
    // The writer reports it.
    if (!(error instanceof PayloadError)) throw error;
  }
  return { database, key, expiresAtMs, digest };
}
