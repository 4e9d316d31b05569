/** Number of periods per turnover, which is the time that new data takes to fill the evictable memory once. */
const PERIODS_PER_TURNOVER = 16;
/**
 * Eviction order matters less while there is plenty of free memory, so a period also lasts until new data reaches this
 * fraction of the free memory.
 */
const FREE_SHARE = 0.25;
/** Round numbers fit into seven bits, in which 0 means no access. */
const ROUND_COUNT = 127;
/** The eighth bit marks an entry that was read again after its last report. */
const READ_AGAIN = 128;
/** A round ends when this fraction of the entries has had its first access of the period. */
const ROUND_SHARE = 0.25;
/** Entries that are deleted and created again cause any number of first accesses. This many rounds end a period. */
const MAX_ROUNDS = 8;
/** The maximum number of repeated reports in a period, as a fraction of the entries. */
const REPEAT_SHARE = 0.5;

/**
 * Limits how often a node reports reads of the same key: once per period. Periods advance with added and evicted data,
 * not with time, so repeated reads add nothing to the log while nothing is written.
 *
 * Popular keys are reported first, so a job that reads all other keys would leave them as the oldest. A period therefore
 * has rounds, and a key that is read repeatedly is reported again in a later round.
 *
 * This state uses one byte per entry. It is not replicated, and must never influence the choice of a victim.
 */
export class AccessPeriods {
  /** The round of each entry's last access, or 0 if it had none, and the `READ_AGAIN` bit. */
  #rounds = new Uint8Array();
  /** Cycles from 1 to `ROUND_COUNT`. */
  #round = 1;
  /** The number of rounds in the current period, including the current round. */
  #roundsInPeriod = 1;
  #firstAccessesInRound = 0;
  #repeatsInPeriod = 0;
  #addedBytes = 0;
  #evictedBytes = 0;
  readonly #entryCount: () => number;

  /** `entryCount` returns the number of entries that can be evicted. */
  constructor(entryCount: () => number) {
    this.#entryCount = entryCount;
  }

  get allocatedBytes(): number {
    return this.#rounds.length;
  }

  /** Whether the entry was accessed in the current period. */
  isCurrent(id: number): boolean {
    return this.#roundsSinceAccess(id) < this.#roundsInPeriod;
  }

  /** Whether the entry was accessed within the last four rounds, and so is unlikely to be evicted soon. */
  isRecent(id: number): boolean {
    return this.#roundsSinceAccess(id) < PERIODS_PER_TURNOVER / 4;
  }

  /** Records a read, and returns whether it must be reported. */
  noteRead(id: number): boolean {
    const age = this.#roundsSinceAccess(id);
    if (age >= this.#roundsInPeriod) return true;
    if (this.#rounds[id]! >= READ_AGAIN) return age > 0 && this.#repeatsInPeriod < REPEAT_SHARE * this.#entryCount();
    this.#rounds[id]! |= READ_AGAIN;
    return false;
  }

  /** Records that an entry has become the newest of its queue. */
  noteAccess(id: number): void {
    if (id >= this.#rounds.length) {
      // Grow by a quarter plus a fixed amount, so that copies are rare.
      const old = this.#rounds;
      this.#rounds = new Uint8Array(id + (id >>> 2) + 1_024);
      this.#rounds.set(old);
    }
    const age = this.#roundsSinceAccess(id);
    this.#rounds[id] = this.#round;
    if (age >= this.#roundsInPeriod) this.#countFirstAccess();
    else if (age > 0) this.#repeatsInPeriod++;
  }

  #countFirstAccess(): void {
    if (++this.#firstAccessesInRound < ROUND_SHARE * this.#entryCount()) return;
    if (this.#roundsInPeriod === MAX_ROUNDS) this.#advance();
    else this.#beginRound();
  }

  #roundsSinceAccess(id: number): number {
    const round = id < this.#rounds.length ? this.#rounds[id]! & ROUND_COUNT : 0;
    return round === 0 ? ROUND_COUNT : (this.#round - round + ROUND_COUNT) % ROUND_COUNT;
  }

  /** Must be called when an entry is removed, because its id can be reused. */
  forget(id: number): void {
    if (id < this.#rounds.length) this.#rounds[id] = 0;
  }

  /** Records a new entry or a change in an entry's size. `capacityBytes` is the memory for evictable entries. */
  noteGrowth(bytes: number, capacityBytes: number, freeBytes: number): void {
    this.#addedBytes = Math.max(0, this.#addedBytes + bytes);
    if (this.#addedBytes >= Math.max(capacityBytes / PERIODS_PER_TURNOVER, FREE_SHARE * freeBytes)) this.#advance();
  }

  /**
   * Records an eviction. Evictions are counted separately, because lowering the limit causes them without any growth.
   *
   * If the victim was accessed in this period, so was its whole queue, for example by a job that reads all keys. The
   * most popular keys were reported first and would be evicted next, so the period ends immediately.
   */
  noteEviction(id: number, bytes: number, capacityBytes: number): void {
    this.#evictedBytes += bytes;
    if (this.#evictedBytes >= capacityBytes / PERIODS_PER_TURNOVER || this.isCurrent(id)) this.#advance();
  }

  #beginRound(): void {
    this.#round = 1 + (this.#round % ROUND_COUNT);
    this.#roundsInPeriod++;
    this.#firstAccessesInRound = 0;
  }

  /** Begins a new period. */
  #advance(): void {
    this.#beginRound();
    this.#roundsInPeriod = 1;
    this.#repeatsInPeriod = 0;
    this.#addedBytes = 0;
    this.#evictedBytes = 0;
  }
}
