import { CollectionType, concatBytes } from '#base';
import { isKeyOf, keyIn, maxLimits } from '#protocol/commands';
import type { Entries } from '../command/command.ts';
import { Allowance } from '../node/allowance.ts';

const star = 0x2a;
const numberSign = 0x23;
const dash = 0x2d;
const greaterThan = 0x3e;

/**
 * Key names and sort weights up to this length are not charged to the request's allowance, because the reply size
 * already limits how many there are.
 */
const freeBytes = 64;
/**
 * The cost of each additional byte, relative to copying it. `write` is expensive because key names are retained and
 * encoded in one event loop turn, and `number` because the text must be parsed.
 */
const costPerByte = { read: 8, write: 128, number: 128 };

/** Charges a key name or weight to the request's allowance, which limits its work. Throws if that is exceeded. */
export function chargeSortWork({ length }: Uint8Array, use: keyof typeof costPerByte): void {
  if (length > freeBytes) Allowance.current?.chargeTemporary(costPerByte[use] * (length - freeBytes));
}

/** The context in which patterns are resolved. */
export interface PatternContext {
  readonly entries: Pick<Entries, 'find'>;
  readonly database: number;
  /** `write` if the result is stored, which makes key names more expensive. */
  readonly use: 'read' | 'write';
}

/** The key name length at which a lookup takes twice as long. */
const bytesPerCostUnit = 512;

/** A BY or GET pattern for SORT, such as `weight_*` or `object_*->name`. `#` stands for the element itself. */
export class SortPattern {
  readonly #text: Uint8Array;
  /** The index of the `*`, or -1 if there is none. */
  readonly #starAt: number;
  /** The end offset of the key part. Anything after it is `->` and a hash field name. */
  readonly #keyEnd: number;

  constructor(text: Uint8Array) {
    this.#text = text;
    this.#starAt = text.indexOf(star);
    let at = this.hasStar ? this.#starAt + 1 : text.length;
    while (at < text.length && (text[at] !== dash || text[at + 1] !== greaterThan)) at++;
    // A `->` with no field name after it is part of the key.
    this.#keyEnd = at + 2 < text.length ? at : text.length;
  }

  get hasStar(): boolean {
    return this.#starAt !== -1;
  }

  /** Estimates the relative cost of `lookUp` for an element of this length. A short name costs about 1. */
  costOf(elementBytes: number): number {
    return this.hasStar ? 1 + (this.#text.length + elementBytes) / bytesPerCostUnit : 1;
  }

  /**
   * Resolves the pattern for an element. Returns undefined if there is no value. Throws if the allowance is exceeded.
   */
  lookUp(element: Uint8Array, context: PatternContext): Uint8Array | undefined {
    const { entries, database, use } = context;
    const text = this.#text;
    const starAt = this.#starAt;
    const keyEnd = this.#keyEnd;
    if (starAt === -1) return text.length === 1 && text[0] === numberSign ? element : undefined;
    if (keyEnd - 1 + element.length > maxLimits.maxKeyBytes) return undefined;
    const key = concatBytes([text.subarray(0, starAt), element, text.subarray(starAt + 1, keyEnd)]);
    chargeSortWork(key, use);
    // A pattern must not reach another database by producing that database's key prefix.
    const found = isKeyOf(database, key) ? entries.find(keyIn(database, key)) : undefined;
    if (keyEnd === text.length) return found?.collection ? undefined : found?.value;
    if (found?.collection?.type !== CollectionType.hash) return undefined;
    const field = text.subarray(keyEnd + 2);
    chargeSortWork(field, use);
    return found.collection.find(field)?.value;
  }
}
