import type { FileVisitor, KeyHead, ValuePart } from '#protocol';
import { type ExpectedKey, expiryToleranceMs, findDifferences, isPermanent, newDigest } from '../comparison/compare.ts';
import type { Report } from '../report/report.ts';
import type { Target } from '../target/target.ts';

/** The number of keys that are compared at a time. */
const batchKeys = 4_000;

/** Compares the keys in files with the target. Buffers each key's name and digest until it is compared. */
export class FileComparison implements FileVisitor {
  readonly #target: Target;
  readonly #report: Report;
  readonly #buffered: ExpectedKey[] = [];
  /** The key that is being read, between `begin` and `end`. */
  #current!: ExpectedKey;

  constructor(target: Target, report: Report) {
    this.#target = target;
    this.#report = report;
  }

  begin({ database, key, expiresAtMs }: KeyHead): void {
    // Copy the name, because a view would keep a whole chunk of the file in memory.
    this.#current = { database, key: Buffer.from(key), expiresAtMs, digest: newDigest(this.#target) };
  }

  add(part: ValuePart): void {
    this.#current.digest.add(part);
  }

  end(): void {
    this.#buffered.push(this.#current);
  }

  /** Does nothing, because only keys are compared. */
  library(): void {}

  leaveOut(): void {}

  /** Compares the buffered keys once there is a full batch. */
  async advance(): Promise<void> {
    if (this.#buffered.length >= batchKeys) await this.flush();
  }

  /** Compares the buffered keys. */
  async flush(): Promise<void> {
    const report = this.#report;
    while (this.#buffered.length > 0) {
      const keys = this.#buffered.splice(-batchKeys).filter((expected) => this.#isComparable(expected));
      keys.sort((a, b) => a.database - b.database);
      const faults = await findDifferences(this.#target, keys);
      for (const [at, expected] of keys.entries()) {
        const fault = faults[at];
        // A field that the digest includes may have expired in the target, so this difference proves nothing.
        if (fault && expected.digest.firstExpiryMs < this.#target.nowMs + expiryToleranceMs) {
          report.notes.add('hashes whose fields have expired since they were read from the pipe are not compared');
          continue;
        }
        if (fault) report.different.add(expected, fault);
        if (isPermanent(expected)) report.permanentKeys++;
        report.compared!++;
      }
    }
  }

  /** Whether a key was copied completely and has not expired. The report already covers the other keys. */
  #isComparable(expected: ExpectedKey): boolean {
    const hasExpired = expected.expiresAtMs !== 0 && expected.expiresAtMs <= this.#target.nowMs;
    return !hasExpired && expected.digest.items > 0 && this.#report.isFullyCopied(expected);
  }
}
