/** Number of periods per turnover, which is the time that new data takes to fill the evictable memory once. */
const PERIODS_PER_TURNOVER = 16;
/**
 * Eviction order matters less while there is plenty of free memory, so a period also lasts until new data reaches this
 * fraction of the free memory.
 */
const FREE_SHARE = 0.25;
/** Period numbers fit into one byte, in which 0 means no access. */
const PERIOD_COUNT = 255;

/**
 * Limits how often a node reports reads of the same key: once per period. Periods advance with added and evicted data,
 * not with time, so repeated reads add nothing to the log while nothing is written.
 *
 * This state uses one byte per entry. It is not replicated, and must never influence the choice of a victim.
 */
export class AccessPeriods {
  /** The period of each entry's last access, or 0 if it had none. */
  #periods = new Uint8Array();
  /** Cycles from 1 to 255. */
  #current = 1;
  #addedBytes = 0;
  #evictedBytes = 0;

  get allocatedBytes(): number {
    return this.#periods.length;
  }

  /** Whether the entry was accessed in the current period. */
  isCurrent(id: number): boolean {
    return id < this.#periods.length && this.#periods[id] === this.#current;
  }

  /** Whether the entry was accessed within the last quarter turnover, and so is unlikely to be evicted soon. */
  isRecent(id: number): boolean {
    const period = id < this.#periods.length ? this.#periods[id]! : 0;
    return period !== 0 && (this.#current - period + PERIOD_COUNT) % PERIOD_COUNT < PERIODS_PER_TURNOVER / 4;
  }

  noteAccess(id: number): void {
    if (id >= this.#periods.length) {
      // Grow by a quarter plus a fixed amount, so that copies are rare.
      const old = this.#periods;
      this.#periods = new Uint8Array(id + (id >>> 2) + 1_024);
      this.#periods.set(old);
    }
    this.#periods[id] = this.#current;
  }

  /** Must be called when an entry is removed, because its id can be reused. */
  forget(id: number): void {
    if (id < this.#periods.length) this.#periods[id] = 0;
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

  #advance(): void {
    this.#current = 1 + (this.#current % PERIOD_COUNT);
    this.#addedBytes = 0;
    this.#evictedBytes = 0;
  }
}
