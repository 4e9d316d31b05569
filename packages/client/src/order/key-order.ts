/** A call in the queue of one key. */
export interface Entry {
  readonly name: string;
  readonly place: Place;
  previous: Entry | undefined;
  next: Entry | undefined;
  /** Whether it is the first entry, or a read with only reads before it. */
  isClear: boolean;
}

/** The position of one call among the calls on its keys. */
export interface Place {
  readonly isWrite: boolean;
  entries: Entry[];
  /** The number of entries that are not clear. At 0, all conflicting earlier calls have ended. */
  blocked: number;
  onLeave: (() => void)[] | undefined;
}

/**
 * The order of a client's unfinished calls: a linked list for each key in use. A call joins all its lists when it is
 * made, so calls cannot wait for each other in a cycle.
 */
export class KeyOrder {
  readonly #wake: (place: Place) => void;
  readonly #last = new Map<string, Entry>();

  /** `wake` is called when a call is no longer blocked. */
  constructor(wake: (place: Place) => void) {
    this.#wake = wake;
  }

  enter(names: readonly string[], isWrite: boolean): Place {
    const place: Place = { isWrite, entries: [], blocked: 0, onLeave: undefined };
    for (const name of names) {
      const previous = this.#last.get(name);
      if (previous?.place === place) continue;
      const entry: Entry = { name, place, previous, next: undefined, isClear: false };
      entry.isClear = isClear(entry);
      if (!entry.isClear) place.blocked++;
      if (previous) previous.next = entry;
      // The first `push` would reserve room for 17 entries, and most calls have one key.
      if (place.entries.length === 0) place.entries = [entry];
      else place.entries.push(entry);
      this.#last.set(name, entry);
    }
    return place;
  }

  leave(place: Place): void {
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
    if (place.onLeave) for (const listener of place.onLeave) listener();
  }

  /** Returns the unfinished writes of keys with this prefix. */
  writesWith(prefix: string): Set<Place> {
    const writes = new Set<Place>();
    for (const [name, last] of this.#last)
      for (let entry = name.startsWith(prefix) ? last : undefined; entry; entry = entry.previous)
        if (entry.place.isWrite) writes.add(entry.place);
    return writes;
  }
}

function isClear({ place, previous }: Entry): boolean {
  return !previous || (previous.isClear && !place.isWrite && !previous.place.isWrite);
}
