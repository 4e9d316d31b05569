import { rankOf } from '../record/version.ts';

/** Interns the names of origins (writing nodes) as small numbers for entries to store. Unused numbers are recycled. */
export class OriginNames {
  readonly #names: (string | undefined)[] = [];
  readonly #ranks: number[] = [];
  readonly #ids = new Map<string, number>();
  readonly #free: number[] = [];

  get size(): number {
    return this.#ids.size;
  }

  /** Returns a name's number, assigning one if the name is new. */
  intern(name: string): number {
    let id = this.#ids.get(name);
    if (id === undefined) {
      id = this.#free.pop() ?? this.#names.length;
      this.#names[id] = name;
      this.#ranks[id] = rankOf(name);
      this.#ids.set(name, id);
    }
    return id;
  }

  name(id: number): string {
    return this.#names[id]!;
  }

  /** Returns the name's hash, which breaks ties between concurrent writes. */
  rank(id: number): number {
    return this.#ranks[id]!;
  }

  /** Drops all names whose numbers are not in `used`. */
  retain(used: ReadonlySet<number>): void {
    for (const [name, id] of this.#ids) {
      if (used.has(id)) continue;
      this.#ids.delete(name);
      this.#names[id] = undefined;
      this.#free.push(id);
    }
  }
}
