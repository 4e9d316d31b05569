import type { Policy } from '../core/memory/policy.ts';
import type { Slots } from '../core/memory/slots.ts';
import { SlotList } from './list.ts';
import { FrequencySketch } from './sketch.ts';

/** The bits of `Slots.marks` that store an entry's `Region`. */
const regionMask = 3;
const Region = { window: 0, probation: 1, protected: 2 } as const;

/** Hill climbing takes one step after this many accesses per entry of capacity. */
const sampleFactor = 10;
/** The initial step for resizing the window, as a share of the capacity. */
const firstStepShare = 0.0625;
const stepDecay = 0.98;
/** A change in the hit ratio of at least this much resets the step to its full size. */
const restartThreshold = 0.05;
/** The protected segment's share of the main region. The rest is the probation segment. */
const protectedShare = 0.8;
/** The window starts at 1% of the capacity, and may grow to this share. */
const maxWindowShare = 0.8;
const firstCapacity = 1024;
/**
 * A new entry with this frequency is sometimes admitted regardless of the victim, so that an attacker cannot pin an
 * entry in the cache.
 */
const warmFrequency = 6;
/** One in this many such entries is admitted. */
const warmAdmissionInterval = 128;

/**
 * W-TinyLFU: new entries go into a window. An entry that leaves the window replaces the oldest one of the main region
 * if it was used more often. The main region is a segmented LRU. Hill climbing adapts the size of the window to the hit
 * ratio.
 *
 * (Einziger, Friedman, Manes: TinyLFU, ACM ToS 2017, §4; Einziger, Eytan, Friedman, Manes: Adaptive Software Cache
 * Management, Middleware 2018, §4.1)
 */
export class TinyLfuPolicy implements Policy {
  readonly countsUses = true;
  readonly #slots: Slots;
  readonly #maxCapacity: number;
  /**
   * Number of entries that the sketch has room for. It grows with the cache, because `maxBytes` can keep the number of
   * entries far below `maxCapacity`.
   */
  #capacity: number;
  readonly #sketch: FrequencySketch;
  readonly #window: SlotList;
  readonly #probation: SlotList;
  readonly #protected: SlotList;
  #windowTarget: number;
  #hits = 0;
  #misses = 0;
  #lastHitRatio = 0;
  /** The next change to the window's size, in entries. It is negative while the window is shrinking. */
  #step: number;
  #warmCandidateCount = 0;

  constructor(slots: Slots, capacity: number) {
    this.#slots = slots;
    this.#maxCapacity = capacity;
    this.#capacity = Math.min(capacity, firstCapacity);
    this.#sketch = new FrequencySketch(this.#capacity);
    this.#window = new SlotList(slots);
    this.#probation = new SlotList(slots);
    this.#protected = new SlotList(slots);
    this.#windowTarget = Math.max(1, Math.round(this.#capacity / 100));
    this.#step = this.#capacity * firstStepShare;
  }

  inserted(slot: number): void {
    this.#sketch.increment(this.#hashOf(slot));
    this.#setRegion(slot, Region.window);
    this.#window.pushTail(slot);
    this.#misses++;
    if (this.#size > this.#capacity && this.#capacity < this.#maxCapacity) this.#grow();
    if (this.#misses + this.#hits >= this.#capacity * sampleFactor) this.#climb();
  }

  touched(slot: number): void {
    this.#hits++;
    this.#sketch.increment(this.#hashOf(slot));
    switch (this.#region(slot)) {
      case Region.window:
        this.#window.moveToTail(slot);
        return;
      case Region.probation:
        this.#probation.remove(slot);
        this.#setRegion(slot, Region.protected);
        this.#protected.pushTail(slot);
        this.#demote();
        return;
      default:
        this.#protected.moveToTail(slot);
    }
  }

  removed(slot: number): void {
    this.#listOf(slot).remove(slot);
    this.#setRegion(slot, Region.window);
  }

  /** Selects the entry to evict, avoiding `writtenSlot`. Also moves the window's surplus to the main region. */
  victim(writtenSlot: number): number {
    const victim = this.#runAdmission();
    if (victim !== writtenSlot) return victim;
    for (const list of [this.#probation, this.#protected, this.#window]) {
      const other = list.head === writtenSlot ? list.next(writtenSlot) : list.head;
      if (other >= 0) return other;
    }
    return victim;
  }

  /** Moves the window's surplus to the probation segment, and returns the slot to evict, or -1 if there is none. */
  #runAdmission(): number {
    // Surplus entries of the window move to the end of probation. The last one competes with the victim.
    let candidate = -1;
    while (this.#window.length > this.#windowTarget) {
      candidate = this.#window.head;
      this.#window.remove(candidate);
      this.#setRegion(candidate, Region.probation);
      this.#probation.pushTail(candidate);
    }
    const victim = this.#probation.head;
    if (victim < 0) return this.#protected.head >= 0 ? this.#protected.head : this.#window.head;
    if (candidate < 0 || candidate === victim) return victim;
    return this.#tryAdmit(candidate, victim) ? victim : candidate;
  }

  /** Returns whether the candidate stays and the victim is evicted. Counts warm candidates, but moves no entry. */
  #tryAdmit(candidate: number, victim: number): boolean {
    const candidateFrequency = this.#sketch.frequency(this.#hashOf(candidate));
    const victimFrequency = this.#sketch.frequency(this.#hashOf(victim));
    if (candidateFrequency > victimFrequency) return true;
    if (candidateFrequency < warmFrequency) return false;
    // A counter replaces a random number to keep runs reproducible.
    this.#warmCandidateCount++;
    return this.#warmCandidateCount % warmAdmissionInterval === 0;
  }

  /** Limits the protected segment to its share. */
  #demote(): void {
    // The cache may hold fewer entries than the window's target, for example because of `maxBytes`.
    const mainSize = Math.max(0, Math.min(this.#size, this.#capacity) - this.#windowTarget);
    const target = Math.floor(mainSize * protectedShare);
    while (this.#protected.length > target) {
      const slot = this.#protected.head;
      this.#protected.remove(slot);
      this.#setRegion(slot, Region.probation);
      this.#probation.pushTail(slot);
    }
  }

  get #size(): number {
    return this.#window.length + this.#probation.length + this.#protected.length;
  }

  #grow(): void {
    this.#capacity = Math.min(this.#capacity * 2, this.#maxCapacity);
    this.#windowTarget *= 2;
    this.#step *= 2;
    this.#sketch.doubleCapacity();
  }

  /**
   * Resizes the window by one step, reversing direction if the hit ratio fell. Steps shrink over time, but return to
   * full size when the ratio changes sharply.
   */
  #climb(): void {
    const hitRatio = this.#hits / (this.#hits + this.#misses);
    const change = hitRatio - this.#lastHitRatio;
    const adjustment = change >= 0 ? this.#step : -this.#step;
    this.#step =
      Math.abs(change) >= restartThreshold
        ? this.#capacity * firstStepShare * Math.sign(adjustment)
        : adjustment * stepDecay;
    this.#lastHitRatio = hitRatio;
    this.#hits = 0;
    this.#misses = 0;
    const maxWindowSize = Math.max(1, Math.floor(this.#capacity * maxWindowShare));
    const proposedWindowSize = Math.round(this.#windowTarget + adjustment);
    this.#windowTarget = Math.min(maxWindowSize, Math.max(1, proposedWindowSize));
    // Reverse direction at either end of the range.
    if (this.#windowTarget !== proposedWindowSize) this.#step = -this.#step;
    this.#demote();
  }

  #hashOf(slot: number): number {
    return this.#slots.hashes[slot]!;
  }

  #region(slot: number): number {
    return this.#slots.marks[slot]! & regionMask;
  }

  #setRegion(slot: number, region: number): void {
    const { marks } = this.#slots;
    marks[slot] = (marks[slot]! & ~regionMask) | region;
  }

  #listOf(slot: number): SlotList {
    const region = this.#region(slot);
    if (region === Region.window) return this.#window;
    return region === Region.probation ? this.#probation : this.#protected;
  }
}
