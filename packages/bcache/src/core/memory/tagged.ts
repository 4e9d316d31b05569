// Finds the values with a tag. Example: two values on a have the tag `news`. If b invalidates this tag, a finds both
// without scanning its other values.

/** The slots of the entries with each tag. Most tags have one entry, so only the others have a `Set`. */
export class Tagged {
  readonly #byTag = new Map<string, number | Set<number>>();

  slots(tag: string): number[] {
    const held = this.#byTag.get(tag);
    return held === undefined ? [] : typeof held === 'number' ? [held] : [...held];
  }

  add(tag: string, slot: number): void {
    const held = this.#byTag.get(tag);
    if (held === undefined || held === slot) this.#byTag.set(tag, slot);
    else if (typeof held === 'number') this.#byTag.set(tag, new Set([held, slot]));
    else held.add(slot);
  }

  clear(): void {
    this.#byTag.clear();
  }

  remove(tag: string, slot: number): void {
    const held = this.#byTag.get(tag);
    if (typeof held === 'object') held.delete(slot);
    if (held === slot || (typeof held === 'object' && held.size === 0)) this.#byTag.delete(tag);
  }
}
