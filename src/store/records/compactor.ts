import { assert, copyBytes } from '#base';
import type { KeyHash } from '../hashing/hash.ts';
import type { SharedIndex } from '../sharing/shared-index.ts';
import { type Arena, Stream } from './arena.ts';
import type { Entries } from './entries.ts';
import type { RecordView } from './record.ts';
import type { Table } from './table.ts';

/** Compaction begins at this ratio of segment size to live bytes. */
const START_RATIO = 1.15;
/** Compaction runs at full speed at or above this ratio. */
const FULL_PACE_RATIO = 1.5;
/** Number of bytes that are visited or moved for each byte written or freed, at full speed. */
const FULL_PACE = 32;
/** Maximum size of one step, in bytes. It limits the pause after a large write. */
const MAX_STEP_BYTES = 1 << 20;
/** While the store is idle, each step does as much work as a write of this many bytes would trigger. */
const IDLE_BYTES = 32_768;
/** The cost of skipping a dead record, in moved bytes. */
const DEAD_COST = 16;
/** The fixed cost of moving a live record, in addition to its length. */
const LIVE_COST = 128;

/**
 * Frees the memory of overwritten and deleted records. It selects the segment with the fewest live bytes, moves its
 * live records to other segments, and then selects the next one.
 *
 * Each write does part of this work, in proportion to the bytes written and freed. The speed increases with the
 * square of the wasted space. With more waste, each freed segment needs less work, so under constant load the memory
 * stays near 1.25 times the live bytes. (The cleaner of log-structured storage: Rosenblum, Ousterhout, SOSP 1991;
 * Rumble et al., FAST 2014 for memory.)
 *
 * A record does not contain the id of its entry, which saves 4 bytes. The hash of its key leads to the candidates, and
 * the entry is the one whose row points to the record. A segment that an open snapshot can read is not compacted,
 * because this would free nothing.
 */
export class Compactor {
  readonly #arena: Arena;
  readonly #entries: Entries;
  readonly #table: Table;
  readonly #hash: KeyHash;
  readonly #record: RecordView;
  /** The index through which other threads find records, if the store is shared. */
  readonly #index: SharedIndex | undefined;
  /** Bytes written or freed for which no compaction work has been done yet. */
  #debtBytes = 0;
  /** Bytes that must be written or freed before the next search for a segment. */
  #cooldownBytes = 0;
  /** Whether nothing has been written or freed since the last call to `runIfIdle`. */
  #isIdle = false;
  /** The segment being emptied or -1, its serial number when it was selected, and the offset of its next record. */
  #victim = -1;
  #victimSerial = 0;
  #nextOffset = 0;

  constructor(
    arena: Arena,
    entries: Entries,
    table: Table,
    hash: KeyHash,
    record: RecordView,
    index: SharedIndex | undefined,
  ) {
    this.#arena = arena;
    this.#entries = entries;
    this.#table = table;
    this.#hash = hash;
    this.#record = record;
    this.#index = index;
  }

  /** Notes that a record of this length was written or freed. */
  addDebt(length: number): void {
    this.#isIdle = false;
    this.#debtBytes += length;
    this.#cooldownBytes -= length;
  }

  /**
   * Runs one step if there have been no writes since the last call. Without this, memory from deleted entries would not
   * be reclaimed until the next write.
   */
  runIfIdle(): void {
    const isIdle = this.#isIdle;
    this.#isIdle = true;
    if (!isIdle) return;
    this.#cooldownBytes = 0;
    this.#debtBytes = Math.max(this.#debtBytes, IDLE_BYTES);
    this.run();
  }

  /** Does the pending work, up to the size of one step. */
  run(): void {
    // The urgency rises from 0 at `START_RATIO` to 1 at `FULL_PACE_RATIO`.
    const urgency = Math.min(
      1,
      Math.max(0, (this.#arena.fragmentation - START_RATIO) / (FULL_PACE_RATIO - START_RATIO)),
    );
    const pace = FULL_PACE * urgency ** 2;
    const budget = Math.min(MAX_STEP_BYTES, this.#debtBytes * pace);
    let remainingBudget = budget;
    while (remainingBudget > 0 && this.#selectVictim()) remainingBudget -= this.#visitRecord();
    // Drop the debt if nothing is worth compacting. Otherwise, carry over the part that this step did not cover.
    this.#debtBytes = remainingBudget > 0 || pace === 0 ? 0 : this.#debtBytes - budget / pace;
  }

  /** Keeps the current segment or selects the next. Returns false if none is worth compacting. */
  #selectVictim(): boolean {
    const arena = this.#arena;
    if (
      this.#victim >= 0 &&
      arena.serialOf(this.#victim) === this.#victimSerial &&
      !arena.isVisibleToView(this.#victim)
    )
      return true;
    this.#victim = -1;
    if (this.#cooldownBytes > 0 || arena.fragmentation <= START_RATIO) return false;
    this.#victim = arena.findEmptiestSegment();
    if (this.#victim < 0) {
      // A search visits every segment, so wait for more writes before the next search.
      this.#cooldownBytes = arena.segmentBytes / 8;
      return false;
    }
    this.#victimSerial = arena.serialOf(this.#victim);
    this.#nextOffset = 0;
    return true;
  }

  /** Visits one record of the selected segment, and moves it if it is live. Returns the cost. */
  #visitRecord(): number {
    const arena = this.#arena;
    const segment = this.#victim;
    const at = this.#nextOffset;
    if (at >= arena.usedBytesOf(segment))
      assert(false, `segment ${segment} has no more records, but its live count is not zero`);
    const bytes = arena.bytes[segment]!;
    this.#record.read(bytes, at);
    const length = this.#record.end - at;
    this.#nextOffset = this.#record.end;
    if (this.#record.isDead) return DEAD_COST;
    const hash = this.#hash(bytes, this.#record.keyAt, this.#record.keyBytes);
    const id = this.#ownerOf(segment, at, hash);
    if (id === 0) assert(false, `the live record at ${at} of segment ${segment} has no owner`);
    // `reserve` returns the new position in `arena.segment` and `arena.offset`.
    arena.reserve(length, Stream.moved);
    copyBytes(bytes, at, arena.bytes[arena.segment]!, arena.offset, length);
    this.#entries.setPosition(id, arena.segment, arena.offset);
    this.#index?.change(hash, arena.sharedIds[segment]!, at, arena.sharedIds[arena.segment]!, arena.offset);
    arena.free(segment, at, length);
    return LIVE_COST + length;
  }

  /** Returns the ID of the entry whose record is at this position, or 0. */
  #ownerOf(segment: number, offset: number, hash: number): number {
    let id = this.#table.first(hash);
    while (id !== 0 && (this.#entries.offset(id) !== offset || this.#entries.segment(id) !== segment))
      id = this.#table.next();
    return id;
  }
}
