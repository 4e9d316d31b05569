import { randomInt } from 'node:crypto';
import type { State } from '../c-api.ts';
import type { Vm } from '../vm.ts';
import { defineLibrary, type Library } from './library.ts';

const maxValue = 2 ** 31 - 1;
const halfModulus = 2 ** 24;
/** The multiplier 0x5deece66d, split into 24-bit halves so that products are exact in floating point. */
const factorHigh = 0x5de;
const factorLow = 0xece66d;
const increment = 0xb;
/** The low 16 bits of the state after `srand48`. */
const seedLowBits = 0x330e;

/** The POSIX `lrand48` generator, so that a seed produces the same numbers as in Redis. */
export class Rand48 {
  /** The 48-bit state, as two 24-bit halves. */
  #high = 0;
  #low = 0;
  #isSeeded = false;

  /**
   * Seeds the generator. If `seed` is undefined, the first call to `next` picks a random seed. This is deferred because
   * most scripts use no random numbers.
   */
  seed(seed: number | undefined): void {
    this.#isSeeded = seed !== undefined;
    this.#high = (seed ?? 0) >>> 8;
    this.#low = (((seed ?? 0) & 0xff) << 16) | seedLowBits;
  }

  /** Returns a number in [0, 1). */
  next(): number {
    if (!this.#isSeeded) this.seed(randomInt(2 ** 32));
    const low = this.#low * factorLow + increment;
    this.#high = (this.#high * factorLow + this.#low * factorHigh + Math.floor(low / halfModulus)) % halfModulus;
    this.#low = low % halfModulus;
    // Use the top 31 of the state's 48 bits.
    return ((this.#high * 128 + (this.#low >> 17)) % maxValue) / maxValue;
  }
}

/** Replaces `math.random` and `math.randomseed`. */
export function randomLibrary(vm: Vm, generator: Rand48): Library {
  // `random()` returns a fraction, `random(n)` an integer from 1 to n, and `random(m, n)` an integer from m to n.
  const draw = (L: State): number => {
    const fraction = generator.next();
    const argumentCount = vm.stackSize(L);
    if (argumentCount === 0) return fraction;
    if (argumentCount > 2) vm.fail(L, 'wrong number of arguments');
    const first = argumentCount === 1 ? 1 : vm.c.luaL_checkinteger(L, 1);
    const last = vm.c.luaL_checkinteger(L, argumentCount);
    if (first > last) vm.failArgument(L, argumentCount, 'interval is empty');
    // Truncate the interval's size to 32 bits, as the C implementation does.
    return Math.floor(fraction * ((last - first + 1) | 0)) + first;
  };
  return defineLibrary(vm, 'math', {
    random: (L) => {
      vm.pushNumber(L, draw(L));
      return 1;
    },
    randomseed: (L) => {
      generator.seed(vm.c.luaL_checkinteger(L, 1));
      return 0;
    },
  });
}
