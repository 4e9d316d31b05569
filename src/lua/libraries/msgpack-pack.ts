import { LuaType, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';
import { readKeyPosition } from './library.ts';

/** Tables nested more deeply than this are encoded as nil, as in Redis. */
const maxDepth = 16;

/** Returns the smallest n for which an unsigned integer fits in 2^n bytes. */
function sizeExponent(value: number): number {
  if (value < 0x100) return 0;
  if (value < 0x1_0000) return 1;
  return value < 2 ** 32 ? 2 : 3;
}

/** MessagePack's type tags. The wider forms of a type have consecutive tags, so `uint8 + 1` is uint16. */
const Tag = {
  fixmap: 0x80,
  fixarray: 0x90,
  fixstr: 0xa0,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  float32: 0xca,
  float64: 0xcb,
  uint8: 0xcc,
  int8: 0xd0,
  str8: 0xd9,
  array16: 0xdc,
  map16: 0xde,
} as const;

/** Implements `cmsgpack.pack`. All numbers are big-endian. */
export class Packer {
  readonly #vm: Vm;
  readonly #tooDeepMessageAddress: number;

  constructor(vm: Vm) {
    this.#vm = vm;
    this.#tooDeepMessageAddress = vm.intern('a table is nested too deep');
  }

  /** Encodes all arguments into one string and pushes it. Returns 1, the number of results. */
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
    else if (type === LuaType.boolean) vm.output.addByte(vm.isTrueAt(slot) ? Tag.true : Tag.false);
    else if (type === LuaType.table && depth < maxDepth) this.#writeTable(L, depth);
    else vm.output.addByte(Tag.nil);
    vm.pop(L, 1);
  }

  #writeString(address: number, length: number): void {
    const exponent = sizeExponent(length);
    if (length < 32) this.#vm.output.addByte(Tag.fixstr + length);
    else this.#writeInteger(Tag.str8 + exponent, length, 1 << exponent);
    this.#vm.output.addRange(address, length);
  }

  #writeNumber(number: number): void {
    const vm = this.#vm;
    if (!Number.isInteger(number) || number >= 2 ** 63 || number < -(2 ** 63)) {
      const isSingle = Math.fround(number) === number || Number.isNaN(number);
      const at = this.#writeTag(isSingle ? Tag.float32 : Tag.float64, isSingle ? 4 : 8);
      return isSingle ? vm.view.setFloat32(at, number) : vm.view.setFloat64(at, number);
    }
    // A small integer (fixint) is its own tag.
    if (number >= -32 && number < 128) return vm.output.addByte(number);
    // A negative number needs one more bit, for its sign.
    const magnitude = number >= 0 ? number : -2 * number - 1;
    const exponent = sizeExponent(magnitude);
    this.#writeInteger((number >= 0 ? Tag.uint8 : Tag.int8) + exponent, number, 1 << exponent);
  }

  /** Writes a table as an array if its keys are 1 to its size, and otherwise as a map. */
  #writeTable(L: State, depth: number): void {
    const vm = this.#vm;
    const { c } = vm;
    const tableIndex = vm.stackSize(L);
    let count = 0;
    let highestKey = 0;
    c.luaL_checkstack(L, /* slots */ 4, this.#tooDeepMessageAddress);
    // A key that is not a positive integer counts as infinity, which forces a map.
    c.lua_pushnil(L);
    while (c.lua_next(L, tableIndex)) {
      highestKey = Math.max(highestKey, readKeyPosition(vm, L) || Number.POSITIVE_INFINITY);
      vm.pop(L, 1);
      count++;
    }
    if (highestKey === count) {
      this.#writeContainerHeader(count, Tag.fixarray, Tag.array16);
      for (let position = 1; position <= count; position++) {
        vm.pushTableItem(L, tableIndex, position);
        this.#writeValue(L, depth + 1);
      }
      return;
    }
    this.#writeContainerHeader(count, Tag.fixmap, Tag.map16);
    c.lua_pushnil(L);
    while (c.lua_next(L, tableIndex)) {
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
