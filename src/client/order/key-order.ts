/** A call's place in the queue for one key. */
export interface Entry {
  /** The key, as returned by `keyName`. */
  readonly name: string;
  readonly position: Position;
  previous: Entry | undefined;
  next: Entry | undefined;
  /** Whether the entry is first in its queue, or is a read preceded only by reads. */
  isUnblocked: boolean;
}

/** A call's places in the queues of all its keys. */
export interface Position {
  readonly isWrite: boolean;
  entries: Entry[];
  /** The number of blocked entries. The call can run once this reaches 0. */
  blockedCount: number;
  /** Listeners to run when the call leaves its queues. */
  onLeave: (() => void)[] | undefined;
}

/**
 * Orders a client's pending calls, using one linked list per key. A call joins all of its lists at the moment it is
 * made, so calls cannot deadlock.
 */
export class KeyOrder {
  readonly #wake: (position: Position) => void;
  readonly #tailByKey = new Map<string, Entry>();

  /** `wake` is called when a call is no longer blocked. */
  constructor(wake: (position: Position) => void) {
    this.#wake = wake;
  }

  /** Appends a call to the queue of each of its keys. */
  enter(names: readonly string[], isWrite: boolean): Position {
    const position: Position = { isWrite, entries: [], blockedCount: 0, onLeave: undefined };
    for (const name of names) {
      const previous = this.#tailByKey.get(name);
      // The call lists this key twice, and must not wait for itself.
      if (previous?.position === position) continue;
      const entry: Entry = { name, position, previous, next: undefined, isUnblocked: false };
      entry.isUnblocked = canProceed(entry);
      if (!entry.isUnblocked) position.blockedCount++;
      if (previous) previous.next = entry;
      // The first `push` would reserve room for 17 entries, and most calls have one key.
      if (position.entries.length === 0) position.entries = [entry];
      else position.entries.push(entry);
      this.#tailByKey.set(name, entry);
    }
    return position;
  }

  /** Removes a finished call from its queues, and wakes the calls that this unblocks. */
  leave(position: Position): void {
    for (const entry of position.entries) {
      const { name, previous, next } = entry;
      // Clear the link, or a dead entry in V8's old generation would keep all later entries alive.
      entry.next = undefined;
      if (previous) previous.next = next;
      if (next) next.previous = previous;
      else if (previous) this.#tailByKey.set(name, previous);
      else this.#tailByKey.delete(name);
      let successor = next;
      while (successor && !successor.isUnblocked && canProceed(successor)) {
        successor.isUnblocked = true;
        if (--successor.position.blockedCount === 0) this.#wake(successor.position);
        successor = successor.next;
      }
    }
    if (position.onLeave) for (const listener of position.onLeave) listener();
  }

  /** Returns the unfinished writes of keys with this prefix. */
  writesWith(prefix: string): Set<Position> {
    const writes = new Set<Position>();
    for (const [name, tail] of this.#tailByKey) {
      if (!name.startsWith(prefix)) continue;
      for (let entry: Entry | undefined = tail; entry; entry = entry.previous)
        if (entry.position.isWrite) writes.add(entry.position);
    }
    return writes;
  }
}

/** Computes the current value for `Entry.isUnblocked` from the entry's predecessor. */
function canProceed({ position, previous }: Entry): boolean {
  return !previous || (previous.isUnblocked && !position.isWrite && !previous.position.isWrite);
}
