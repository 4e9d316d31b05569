const number = new Float64Array(1);
const bits = new BigInt64Array(number.buffer);

/**
 * Numbers that one thread writes and others read. A shared `Float64Array` does not suffice: the language allows its reads to be torn, and
 * to be reordered with other reads, which processors such as ARM do. `Atomics` have one order for all threads, but only take integers.
 * So this class stores the bits of each number.
 */
export class SharedNumbers {
  readonly #cells: BigInt64Array;

  /** Takes the first `count` numbers of the memory, by default all. */
  constructor(memory: SharedArrayBuffer, count?: number) {
    this.#cells = new BigInt64Array(memory, 0, count);
  }

  load(place: number): number {
    bits[0] = Atomics.load(this.#cells, place);
    return number[0]!;
  }

  store(place: number, value: number): void {
    number[0] = value;
    Atomics.store(this.#cells, place, bits[0]!);
  }
}
