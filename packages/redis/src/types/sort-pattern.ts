import { CollectionType, concatBytes } from '@dcache/base';
import { isKeyOf, keyIn, maxLimits } from '@dcache/protocol/commands';
import type { Entries } from '../command/command.js';
import { Allowance } from '../node/allowance.js';

const star = 0x2a;
const hash = 0x23;
const dash = 0x2d;
const greater = 0x3e;

/** Names and weights are not charged up to this length. The reply size already limits their number. */
const freeBytes = 64;
/** Cost per additional byte, in copies. A `write` retains and encodes its names in one turn; a `number` is parsed. */
const costPerByte = { read: 8, write: 128, number: 128 };

/** Charges the allowance for the work on a name or a weight. Throws at its limit. */
export function charge({ length }: Uint8Array, use: keyof typeof costPerByte): void {
  if (length > freeBytes) Allowance.current?.copy(costPerByte[use] * (length - freeBytes));
}

/** Where a command looks up its patterns. */
export interface Source {
  readonly entries: Pick<Entries, 'find'>;
  readonly database: number;
  readonly use: 'read' | 'write';
}

/** A name of this length doubles the time of a lookup, in bytes. */
const costlyBytes = 512;

/** A pattern of BY or GET in SORT, such as `weight_*` or `object_*->name`. `#` is the element itself. */
export class SortPattern {
  readonly #text: Uint8Array;
  /** -1 if there is no star. */
  readonly #starAt: number;
  /** The end of the key. If the text is longer, `->` and a field follow. */
  readonly #keyEnd: number;

  constructor(text: Uint8Array) {
    this.#text = text;
    this.#starAt = text.indexOf(star);
    let at = this.hasStar ? this.#starAt + 1 : text.length;
    while (at < text.length && (text[at] !== dash || text[at + 1] !== greater)) at++;
    this.#keyEnd = at + 2 < text.length ? at : text.length;
  }

  get hasStar(): boolean {
    return this.#starAt !== -1;
  }

  /** The work of `lookUp` for an element of this length. It is about 1 for a short name. */
  costOf(elementBytes: number): number {
    return this.hasStar ? 1 + (this.#text.length + elementBytes) / costlyBytes : 1;
  }

  /**
   * Resolves the pattern for an element. Returns undefined if there is no value. Throws if the allowance is exceeded.
   */
  lookUp(element: Uint8Array, source: Source): Uint8Array | undefined {
    const { entries, database, use } = source;
    const text = this.#text;
    const starAt = this.#starAt;
    const keyEnd = this.#keyEnd;
    if (starAt === -1) return text.length === 1 && text[0] === hash ? element : undefined;
    if (keyEnd - 1 + element.length > maxLimits.maxKeyBytes) return undefined;
    const key = concatBytes([text.subarray(0, starAt), element, text.subarray(starAt + 1, keyEnd)]);
    charge(key, use);
    const found = isKeyOf(database, key) ? entries.find(keyIn(database, key)) : undefined;
    if (keyEnd === text.length) return found?.collection ? undefined : found?.value;
    if (found?.collection?.type !== CollectionType.hash) return undefined;
    const field = text.subarray(keyEnd + 2);
    charge(field, use);
    return found.collection.find(field)?.value;
  }
}
