import { LuaType, type State } from '../c-api.js';
import type { Vm } from '../vm.js';
import { readKeyPosition } from './library.js';

/** Tables nested more deeply than this are encoded as nil, as in Redis. */
const maxDepth = 16;

/** Returns the smallest n for which an unsigned integer fits in 2^n bytes. */
function sizeExponent(value: number): number {
  if (value < 0x100) return 0;
  if (value < 0x1_0000) return 1;
  return value < 2 ** 32 ? 2 : 3;
}

/** Implements `cmsgpack.pack`. The hexadecimal constants are MessagePack's type tags. All numbers are big-endian. */
export class Packer {
  readonly #vm: Vm;
  readonly #tooDeepMessageAddress: number;

  constructor(vm: Vm) {
    this.#vm = vm;
    this.#tooDeepMessageAddress = vm.intern('a table is nested too deep');
  }

  pack(L: State): number {
    const vm = this.#vm;
    const count = vm.stackSize(L);
    if (count === 0) vm.failArgument(L, 0, 'MessagePack pack needs input.');
    vm.output.clear();
    for (let index = 1; index <= count; index++) {
      vm.c.lua_pushvalue(L, index);
      this.#writeValue(L, /* depth */ 0);
    }
    return vm.output.push(L);
  }

  /** Writes the value on top of the stack, and removes it. */
  #writeValue(L: State, depth: number): void {
    const vm = this.#vm;
    vm.spendFuel(1);
    const slot = vm.slot(L, -1);
    const type = vm.typeAt(slot);
    if (type === LuaType.number) this.#writeNumber(vm.numberAt(slot));
    else if (type === LuaType.string) this.#writeString(vm.textAt(slot), vm.lengthAt(slot));
    else if (type === LuaType.boolean) vm.output.addByte(vm.isTrueAt(slot) ? 0xc3 : 0xc2);
    else if (type === LuaType.table && depth < maxDepth) this.#writeTable(L, depth);
    else vm.output.addByte(0xc0);
    vm.pop(L, 1);
  }

  #writeString(text: number, length: number): void {
    const size = sizeExponent(length);
    if (length < 32) this.#vm.output.addByte(0xa0 + length);
    else this.#writeInteger(0xd9 + size, length, 1 << size);
    this.#vm.output.addRange(text, length);
  }

  #writeNumber(number: number): void {
    const vm = this.#vm;
    if (!Number.isInteger(number) || number >= 2 ** 63 || number < -(2 ** 63)) {
      const isSingle = Math.fround(number) === number || Number.isNaN(number);
      const at = this.#writeTag(isSingle ? 0xca : 0xcb, isSingle ? 4 : 8);
      return isSingle ? vm.view.setFloat32(at, number) : vm.view.setFloat64(at, number);
    }
    if (number >= -32 && number < 128) return vm.output.addByte(number);
    // A negative number needs one more bit, for its sign.
    const magnitude = number >= 0 ? number : -2 * number - 1;
    const size = sizeExponent(magnitude);
    this.#writeInteger((number >= 0 ? 0xcc : 0xd0) + size, number, 1 << size);
  }

  /** Writes a table as an array if its keys are 1 to its size, and otherwise as a map. */
  #writeTable(L: State, depth: number): void {
    const vm = this.#vm;
    const { c } = vm;
    const table = vm.stackSize(L);
    let count = 0;
    let highestKey = 0;
    c.luaL_checkstack(L, 4, this.#tooDeepMessageAddress);
    // A key that is not a positive integer counts as infinity, which forces a map.
    for (c.lua_pushnil(L); c.lua_next(L, table); vm.pop(L, 1), count++)
      highestKey = Math.max(highestKey, readKeyPosition(vm, L) || Number.POSITIVE_INFINITY);
    if (highestKey === count) {
      this.#writeContainerHeader(count, 0x90, 0xdc);
      for (let position = 1; position <= count; position++) {
        vm.pushTableItem(L, table, position);
        this.#writeValue(L, depth + 1);
      }
      return;
    }
    this.#writeContainerHeader(count, 0x80, 0xde);
    c.lua_pushnil(L);
    while (c.lua_next(L, table)) {
      // Write a copy of the key, because `lua_next` needs the original. Then write the value.
      c.lua_pushvalue(L, -2);
      this.#writeValue(L, depth + 1);
      this.#writeValue(L, depth + 1);
    }
  }

  /** Writes an array or map header: `fixTag + count`, `wideTag` and 16 bits, or `wideTag + 1` and 32 bits. */
  #writeContainerHeader(count: number, fixTag: number, wideTag: number): void {
    if (count < 16) this.#vm.output.addByte(fixTag + count);
    else if (count < 0x1_0000) this.#writeInteger(wideTag, count, 2);
    else this.#writeInteger(wideTag + 1, count, 4);
  }

  #writeInteger(tag: number, value: number, length: number): void {
    const at = this.#writeTag(tag, length);
    const { bytes, view } = this.#vm;
    if (length === 8) view.setBigInt64(at, BigInt(value));
    else for (let i = 0; i < length; i++) bytes[at + i] = value >> (8 * (length - 1 - i));
  }

  /** Writes a type byte, reserves `length` bytes after it, and returns their address. */
  #writeTag(tag: number, length: number): number {
    this.#vm.output.addByte(tag);
    return this.#vm.output.reserve(length);
  }
}
