import type { State } from '../c-api.js';
import type { Vm } from '../vm.js';

/** Deeper nesting could overflow the Node.js stack before Lua's. */
const maxDepth = 2_000;
/** Caps table preallocation, because the count in the input is untrusted. */
const maxReserved = 64;
const tooMany = 'too many values at once; use unpack_one or unpack_limit';

/** `cmsgpack.unpack` and its variants. */
export class Unpacker {
  readonly #vm: Vm;
  readonly #tooMany: number;
  /** The address range of the unread input. */
  #at = 0;
  #end = 0;

  constructor(vm: Vm) {
    this.#vm = vm;
    this.#tooMany = vm.name(tooMany);
  }

  /**
   * Pushes the next offset (or -1 at the end), then up to `limit` values starting at `offset`. If both arguments are 0,
   * pushes all values and no offset.
   */
  unpack(L: State, limit: number, offset: number): number {
    const vm = this.#vm;
    const text = vm.c.luaL_checklstring(L, 1, 0);
    const length = vm.lengthAt(vm.slot(L, 1));
    const isAll = limit === 0 && offset === 0;
    // Redis's messages show only the low 32 bits.
    if (offset < 0 || limit < 0)
      vm.fail(L, `Invalid request to unpack with offset of ${offset | 0} and limit of ${length}.`);
    if (offset > length) vm.fail(L, `Start offset ${offset | 0} greater than input length ${length}.`);
    vm.c.lua_settop(L, 1);
    this.#at = text + offset;
    this.#end = text + length;
    let count = 0;
    for (; this.#at < this.#end && (isAll || count < limit); count++) {
      vm.c.luaL_checkstack(L, 4, this.#tooMany);
      this.#value(L, 1);
    }
    if (isAll) return count;
    vm.pushNumber(L, this.#at === this.#end ? -1 : this.#at - text);
    vm.c.lua_insert(L, 2);
    return count + 1;
  }

  #value(L: State, depth: number): void {
    const vm = this.#vm;
    const head = vm.bytes[this.#take(L, 1)]!;
    vm.spend(1);
    if (head < 0x80 || head >= 0xe0) vm.pushNumber(L, (head << 24) >> 24);
    else if (head < 0xa0) this.#table(L, head & 15, head < 0x90, depth);
    else if (head < 0xc0) this.#string(L, head & 31);
    else if (head === 0xc0) vm.c.lua_pushnil(L);
    else if (head === 0xc2 || head === 0xc3) vm.pushBoolean(L, head === 0xc3);
    else if (head >= 0xc4 && head <= 0xc6) this.#string(L, this.#unsigned(L, 1 << (head - 0xc4)));
    else if (head === 0xca) vm.pushNumber(L, vm.view.getFloat32(this.#take(L, 4)));
    else if (head === 0xcb) vm.pushNumber(L, vm.view.getFloat64(this.#take(L, 8)));
    else if (head >= 0xcc && head <= 0xce) vm.pushNumber(L, this.#unsigned(L, 1 << (head - 0xcc)));
    // Redis reads unsigned 64-bit integers as signed.
    else if (head >= 0xcf && head <= 0xd3) vm.pushNumber(L, this.#signed(L, 1 << (head & 3)));
    else if (head >= 0xd9 && head <= 0xdb) this.#string(L, this.#unsigned(L, 1 << (head - 0xd9)));
    else if (head >= 0xdc) this.#table(L, this.#unsigned(L, 2 << (head & 1)), head >= 0xde, depth);
    else vm.fail(L, 'Bad data format in input.');
  }

  #table(L: State, count: number, isMap: boolean, depth: number): void {
    const { c } = this.#vm;
    if (depth > maxDepth) this.#vm.fail(L, `stack overflow (${tooMany})`);
    c.luaL_checkstack(L, 6, this.#tooMany);
    const reserved = Math.min(count, maxReserved);
    c.lua_createtable(L, isMap ? 0 : reserved, isMap ? reserved : 0);
    for (let position = 1; position <= count; position++) {
      this.#value(L, depth + 1);
      if (isMap) {
        this.#value(L, depth + 1);
        c.lua_rawset(L, -3);
      } else c.lua_rawseti(L, -2, position);
    }
  }

  #string(L: State, length: number): void {
    this.#vm.c.lua_pushlstring(L, this.#take(L, length), length);
  }

  /** Reads an unsigned integer of 1, 2 or 4 bytes. */
  #unsigned(L: State, length: number): number {
    const at = this.#take(L, length);
    const { view } = this.#vm;
    return length === 1 ? view.getUint8(at) : length === 2 ? view.getUint16(at) : view.getUint32(at);
  }

  #signed(L: State, length: number): number {
    if (length === 8) return this.#signed(L, 4) * 2 ** 32 + this.#unsigned(L, 4);
    const unusedBits = 32 - 8 * length;
    return (this.#unsigned(L, length) << unusedBits) >> unusedBits;
  }

  /** Consumes `length` input bytes and returns their address. */
  #take(L: State, length: number): number {
    if (length > this.#end - this.#at) this.#vm.fail(L, 'Missing bytes in input.');
    this.#at += length;
    return this.#at - length;
  }
}
