const scratchFloat = new Float64Array(1);
const scratchBits = new BigInt64Array(scratchFloat.buffer);

/**
 * Floating-point numbers that one thread writes and others read. A shared `Float64Array` is not enough: its reads may
 * be torn or reordered, as happens on ARM. `Atomics` are sequentially consistent but support only integers, so this
 * class stores each number's bits.
 */
export class SharedNumbers {
  readonly #cells: BigInt64Array;

  /** Uses the first `count` numbers in `memory`, or all of them by default. */
  constructor(memory: SharedArrayBuffer, count?: number) {
    this.#cells = new BigInt64Array(memory, 0, count);
  }

  load(index: number): number {
    scratchBits[0] = Atomics.load(this.#cells, index);
    return scratchFloat[0]!;
  }

  store(index: number, value: number): void {
    scratchFloat[0] = value;
    Atomics.store(this.#cells, index, scratchBits[0]!);
  }
}
