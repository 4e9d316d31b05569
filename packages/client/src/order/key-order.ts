import type { SessionStamp } from '@dcache/protocol';

/** `small-write` has one key, and may be sent while the preceding small write is still running. */
export type Access = 'read' | 'write' | 'small-write';

/** A call in the queue of one key. */
interface Entry {
  readonly name: string;
  readonly place: Place;
  previous: Entry | undefined;
  next: Entry | undefined;
  /** Whether it is the first entry, or a read with only reads before it. */
  isClear: boolean;
}

/** The position of one call among the calls on its keys. */
export class Place {
  static #count = 0;
  /** Later calls have higher numbers. */
  readonly number: number = Place.#count++;
  readonly access: Access;
  entries: Entry[] = [];
  /** Number of entries that are not clear. */
  blocked = 0;
  /** Set while this write is being sent. If the log accepts this stamp, no earlier write of the key can follow it. */
  stamp: SessionStamp | undefined = undefined;

  constructor(access: Access) {
    this.access = access;
  }

  /** Whether all earlier calls that conflict with this one have ended. */
  get isClear(): boolean {
    return this.blocked === 0;
  }

  /** The next call on its first key. */
  get next(): Place | undefined {
    return this.entries[0]?.next?.place;
  }

  /** The stamp of a running write that this one may follow without waiting for its reply. */
  get precedingStamp(): SessionStamp | undefined {
    return this.access === 'small-write' ? this.entries[0]!.previous?.place.stamp : undefined;
  }
}

/**
 * The order of the unfinished calls of one client: a linked list for each key in use. A call joins all its lists when it is
 * made, so calls cannot wait for each other in a cycle. A call with a prefix is in the list of every matching key.
 */
export class KeyOrder {
  readonly #wake: (place: Place) => void;
  readonly #last = new Map<string, Entry>();
  readonly #prefixes = new Map<Place, string>();

  /** `wake` is called when a blocked call becomes clear, or gets a `precedingStamp`. */
  constructor(wake: (place: Place) => void) {
    this.#wake = wake;
  }

  get hasPrefixes(): boolean {
    return this.#prefixes.size > 0;
  }

  /** `names` are results of `keyName`. */
  enter(names: readonly string[], access: Access): Place {
    const place = new Place(access);
    for (const name of names) {
      if (this.hasPrefixes && !this.#last.has(name))
        for (const [earlier, prefix] of this.#prefixes) if (name.startsWith(prefix)) this.#append(name, earlier);
      this.#append(name, place);
    }
    return place;
  }

  /** The prefix itself counts as a key, so two calls with overlapping prefixes always share a list. */
  enterPrefix(prefix: string, access: 'read' | 'write'): Place {
    const place = this.enter([prefix, ...[...this.#last.keys()].filter((name) => name.startsWith(prefix))], access);
    this.#prefixes.set(place, prefix);
    return place;
  }

  /** A write is being sent with this stamp. */
  announce(place: Place, stamp: SessionStamp): void {
    if (place.access !== 'small-write') return;
    place.stamp = stamp;
    const { next } = place;
    if (next?.precedingStamp) this.#wake(next);
  }

  leave(place: Place): void {
    if (this.hasPrefixes) this.#prefixes.delete(place);
    for (const entry of place.entries) {
      const { name, previous, next } = entry;
      // An entry in the old generation of the heap would keep all later entries alive.
      entry.next = undefined;
      if (previous) previous.next = next;
      if (next) next.previous = previous;
      else if (previous) this.#last.set(name, previous);
      else this.#last.delete(name);
      for (let later = next; later && !later.isClear && isClear(later); later = later.next) {
        later.isClear = true;
        if (--later.place.blocked === 0) this.#wake(later.place);
      }
    }
  }

  #append(name: string, place: Place): void {
    const previous = this.#last.get(name);
    if (previous?.place === place) return;
    const entry: Entry = { name, place, previous, next: undefined, isClear: false };
    entry.isClear = isClear(entry);
    if (!entry.isClear) place.blocked++;
    if (previous) previous.next = entry;
    // The first `push` would reserve room for 17 entries, and most calls have one key.
    if (place.entries.length === 0) place.entries = [entry];
    else place.entries.push(entry);
    this.#last.set(name, entry);
  }
}

function isClear({ place, previous }: Entry): boolean {
  return !previous || (previous.isClear && place.access === 'read' && previous.place.access === 'read');
}

/** A string with one character for each byte of a key. `given` is the key before its encoding. */
export function keyName(bytes: Uint8Array, given?: unknown): string {
  if (typeof given === 'string' && given.length === bytes.length) return given;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
