import { type LuaFunction, LuaType, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';
import { defineLibrary, type Library } from './library.ts';

/** Adding this rounds a number to an integer, and leaves it in the low bits of the mantissa. */
const roundingBias = 2 ** 52 + 2 ** 51;

/** Redis's `bit` library of 32-bit integer operations. All results are signed. */
export function bitLibrary(vm: Vm): Library {
  const sum = new Float64Array(1);
  const words = new Int32Array(sum.buffer);
  // Returns an argument as a 32-bit integer. Raises a Lua error if it is not a number.
  const checkBits = (L: State, index: number): number => {
    sum[0] = vm.c.luaL_checknumber(L, index) + roundingBias;
    return words[0]!;
  };
  const pushBits = (L: State, bits: number): number => {
    vm.pushNumber(L, bits | 0);
    return 1;
  };
  const variadicOperation =
    (combine: (a: number, b: number) => number): LuaFunction =>
    (L) => {
      const count = vm.stackSize(L);
      let bits = checkBits(L, 1);
      vm.spendFuel(count >> 2);
      for (let index = 2; index <= count; index++) bits = combine(bits, checkBits(L, index));
      return pushBits(L, bits);
    };
  const shiftOperation =
    (shift: (bits: number, count: number) => number): LuaFunction =>
    (L) =>
      pushBits(L, shift(checkBits(L, 1), checkBits(L, 2) & 31));
  return defineLibrary(vm, 'bit', {
    tobit: (L) => pushBits(L, checkBits(L, 1)),
    bnot: (L) => pushBits(L, ~checkBits(L, 1)),
    band: variadicOperation((a, b) => a & b),
    bor: variadicOperation((a, b) => a | b),
    bxor: variadicOperation((a, b) => a ^ b),
    lshift: shiftOperation((bits, count) => bits << count),
    rshift: shiftOperation((bits, count) => bits >>> count),
    arshift: shiftOperation((bits, count) => bits >> count),
    rol: shiftOperation((bits, count) => (bits << count) | (bits >>> (32 - count))),
    ror: shiftOperation((bits, count) => (bits >>> count) | (bits << (32 - count))),
    bswap: (L) => {
      const bits = checkBits(L, 1);
      return pushBits(L, (bits << 24) | ((bits & 0xff00) << 8) | ((bits >> 8) & 0xff00) | (bits >>> 24));
    },
    // Returns up to eight low hexadecimal digits. A negative count selects uppercase.
    tohex: (L) => {
      const hex = (checkBits(L, 1) >>> 0).toString(16).padStart(8, '0');
      const digits = vm.c.lua_type(L, 2) <= LuaType.nil ? 8 : checkBits(L, 2);
      const text = hex.slice(8 - Math.min(8, Math.abs(digits)));
      return vm.pushText(L, digits < 0 ? text.toUpperCase() : text);
    },
  });
}
