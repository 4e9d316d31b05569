/** Up to this number of objects, searching a list is faster than building a map. */
const maxListedObjects = 128;

/** Numbers the objects of a value in the order in which they begin, to detect shared and circular references. */
export class References {
  readonly #objects: object[] = [];
  #indexByObject: Map<object, number> | undefined;

  /** Returns the number of an object that was seen before. Otherwise, remembers the object and returns -1. */
  findOrAdd(object: object): number {
    const objects = this.#objects;
    const index = this.#indexByObject === undefined ? objects.indexOf(object) : this.#indexByObject.get(object);
    if (index !== undefined && index >= 0) return index;
    this.#indexByObject?.set(object, objects.length);
    if (objects.push(object) > maxListedObjects && this.#indexByObject === undefined) {
      this.#indexByObject = new Map();
      for (let i = 0; i < objects.length; i++) this.#indexByObject.set(objects[i]!, i);
    }
    return -1;
  }

  /** Forgets all but the first `count` objects. */
  truncate(count: number): void {
    for (const object of this.#objects.splice(count)) this.#indexByObject?.delete(object);
  }
}
