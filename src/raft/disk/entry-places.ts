import { LogWindow } from '../log/log-window.ts';

/** Offsets of an entry's numbers in `items`. */
const Field = { term: 0, segment: 1, position: 2, length: 3, weight: 4 } as const;
const fieldCount = 5;

/** Where an entry is on disk. */
export interface EntryLocation {
  readonly term: number;
  /** Sequence number of its segment; 0 until it is written. */
  readonly segment: number;
  /** Offset of its record in the segment file, in bytes. */
  readonly position: number;
  readonly length: number;
}

/**
 * The terms and disk positions of all log entries. Stores only five numbers per entry, so that the log can be much
 * larger than the available memory. An entry's weight is its size for the purpose of log limits (see `entryWeight`).
 */
export class EntryLocations extends LogWindow<number> {
  constructor() {
    super(fieldCount, /* placeholder */ 0);
  }

  /** Returns an entry's location. `index` must be between `firstIndex` and `lastIndex`. */
  get(index: number): EntryLocation {
    const at = this.position(index);
    const [term, segment, position, length] = this.items.slice(at, at + Field.weight);
    return { term: term!, segment: segment!, position: position!, length: length! };
  }

  /** Adds an unwritten entry, replacing any entries at or after `index`. `index` must not leave a gap. */
  append(index: number, term: number, weight: number): void {
    this.truncateFrom(index);
    // The segment, position and length are 0 until `setLocation` is called.
    this.items.push(term, 0, 0, 0, weight);
    this.addWeight(weight);
  }

  /** Stores the location of an entry that was written. */
  setLocation(index: number, segment: number, position: number, length: number): void {
    const at = this.position(index);
    this.items[at + Field.segment] = segment;
    this.items[at + Field.position] = position;
    this.items[at + Field.length] = length;
  }

  protected termAt(at: number): number {
    return this.items[at + Field.term]!;
  }

  protected weightAt(at: number): number {
    return this.items[at + Field.weight]!;
  }
}
