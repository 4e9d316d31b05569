import { type Change, ChangeKind, prefixOf, prefixTag } from '../core/change.js';
import { Prefixes } from '../core/prefixes.js';
import { fullKey } from '../core/space.js';

const maxMarks = 4_096;

/**
 * Remembers which namespaces were cleared, and which tags and prefixes were invalidated. A store cannot find the
 * entries that this concerns, so each entry is checked when it is read. The number of marks is limited. After one was
 * dropped, all entries that are as old as it count as deleted.
 */
export class Marks {
  /** By namespace and tag, or by namespace alone if all of it was cleared. Oldest first. */
  readonly #marks = new Map<string, Change>();
  readonly #prefixes = new Map<string, Prefixes>();
  #floor = 0;

  /** Returns whether the change is newer than the known one. */
  add(change: Change): boolean {
    const name = nameOf(change);
    const known = this.#marks.get(name);
    if (known !== undefined && known.stamp >= change.stamp) return false;
    this.#marks.delete(name);
    this.#marks.set(name, change);
    const prefix = prefixOf(change.key);
    if (prefix !== undefined) this.#prefixesOf(change.space).add(prefix);
    if (this.#marks.size > maxMarks) this.#forgetOldest();
    return true;
  }

  /** Whether a record was deleted by one of them. */
  covers({ space, key, stamp, tags }: Change): boolean {
    const isMarked = (tag: string): boolean => stamp <= (this.#marks.get(fullKey(space, tag))?.stamp ?? 0);
    if (stamp <= this.#floor || stamp <= (this.#marks.get(space)?.stamp ?? 0) || tags.some(isMarked)) return true;
    return this.#prefixes.get(space)?.some(key, (prefix) => isMarked(prefixTag(prefix))) ?? false;
  }

  all(): Change[] {
    return [...this.#marks.values()];
  }

  get floor(): number {
    return this.#floor;
  }

  raise(floor: number): void {
    this.#floor = Math.max(this.#floor, floor);
  }

  #forgetOldest(): void {
    const [name, change] = this.#marks.entries().next().value!;
    this.#marks.delete(name);
    const prefix = prefixOf(change.key);
    if (prefix !== undefined) this.#prefixesOf(change.space).delete(prefix);
    this.raise(change.stamp);
  }

  #prefixesOf(space: string): Prefixes {
    const prefixes = this.#prefixes.get(space) ?? new Prefixes();
    this.#prefixes.set(space, prefixes);
    return prefixes;
  }
}

function nameOf({ kind, space, key }: Change): string {
  return kind === ChangeKind.clear ? space : fullKey(space, key);
}
