// Finds the values with a tag. Example: two values on a have the tag `news`. If b invalidates this tag, a finds both
// without scanning its other values.

/** Maps tags to slots. Most tags have a single entry, which is stored without a `Set`. */
export class Tagged {
  readonly #byTag = new Map<string, number | Set<number>>();

  slots(tag: string): number[] {
    const slots = this.#byTag.get(tag);
    if (slots === undefined) return [];
    return typeof slots === 'number' ? [slots] : [...slots];
  }

  add(tag: string, slot: number): void {
    const slots = this.#byTag.get(tag);
    if (slots === undefined || slots === slot) this.#byTag.set(tag, slot);
    else if (typeof slots === 'number') this.#byTag.set(tag, new Set([slots, slot]));
    else slots.add(slot);
  }

  clear(): void {
    this.#byTag.clear();
  }

  remove(tag: string, slot: number): void {
    const slots = this.#byTag.get(tag);
    if (typeof slots === 'object') slots.delete(slot);
    if (slots === slot || (typeof slots === 'object' && slots.size === 0)) this.#byTag.delete(tag);
  }
}
