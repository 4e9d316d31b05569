import { LogWindow } from '../log/log-window.js';

/** Where an entry is on disk. */
export interface EntryLocation {
  readonly term: number;
  /** Sequence number of its segment; 0 until it is written. */
  readonly segment: number;
  /** Offset of its record in this file, in bytes. */
  readonly position: number;
  readonly length: number;
}

/**
 * Terms and disk positions of all entries of a log. Uses five numbers for each entry (term, segment, position, length,
 * weight), so that the log can be much larger than the memory for its entries.
 */
export class EntryLocations extends LogWindow<number> {
  constructor() {
    super(5, 0);
  }

  /** Returns an entry's location. `index` must be between `firstIndex` and `lastIndex`. */
  get(index: number): EntryLocation {
    const at = this.position(index);
    const [term, segment, position, length] = this.items.slice(at, at + 4);
    return { term: term!, segment: segment!, position: position!, length: length! };
  }

  /** Adds an unwritten entry, replacing any entries at or after `index`. `index` must not leave a gap. */
  append(index: number, term: number, weight: number): void {
    this.truncateFrom(index);
    this.items.push(term, 0, 0, 0, weight);
    this.added(weight);
  }

  /** Stores the location of an entry that was written. */
  setLocation(index: number, segment: number, position: number, length: number): void {
    const at = this.position(index);
    this.items[at + 1] = segment;
    this.items[at + 2] = position;
    this.items[at + 3] = length;
  }

  protected termAt(at: number): number {
    return this.items[at]!;
  }

  protected weightAt(at: number): number {
    return this.items[at + 4]!;
  }
}
