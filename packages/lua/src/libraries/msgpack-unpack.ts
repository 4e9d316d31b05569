import type { State } from '../c-api.js';
import type { Vm } from '../vm.js';

/** Deeper nesting could overflow the Node.js stack before Lua's. */
const maxDepth = 2_000;
/** Caps table preallocation, because the count in the input is untrusted. */
const maxInitialCapacity = 64;
const tooManyMessage = 'too many values at once; use unpack_one or unpack_limit';

/** Implements `cmsgpack.unpack` and its variants. */
export class Unpacker {
  readonly #vm: Vm;
  readonly #tooManyMessageAddress: number;
  /** The address range of the unread input. */
  #at = 0;
  #end = 0;

  constructor(vm: Vm) {
    this.#vm = vm;
    this.#tooManyMessageAddress = vm.intern(tooManyMessage);
  }

  /**
   * Pushes the next offset (or -1 at the end), then up to `limit` values starting at `offset`. If both arguments are 0,
   * pushes all values and no offset.
   */
  unpack(L: State, limit: number, offset: number): number {
    const vm = this.#vm;
    const text = vm.c.luaL_checklstring(L, 1, 0);
    const length = vm.lengthAt(vm.slot(L, 1));
    const unpacksAll = limit === 0 && offset === 0;
    // Redis's messages show only the low 32 bits.
    if (offset < 0 || limit < 0)
      vm.fail(L, `Invalid request to unpack with offset of ${offset | 0} and limit of ${length}.`);
    if (offset > length) vm.fail(L, `Start offset ${offset | 0} greater than input length ${length}.`);
    vm.c.lua_settop(L, 1);
    this.#at = text + offset;
    this.#end = text + length;
    let count = 0;
    for (; this.#at < this.#end && (unpacksAll || count < limit); count++) {
      vm.c.luaL_checkstack(L, 4, this.#tooManyMessageAddress);
      this.#readValue(L, /* depth */ 1);
    }
    if (unpacksAll) return count;
    vm.pushNumber(L, this.#at === this.#end ? -1 : this.#at - text);
    vm.c.lua_insert(L, 2);
    return count + 1;
  }

  /** Decodes one value and pushes it. The tag ranges come from the format table in the MessagePack specification. */
  #readValue(L: State, depth: number): void {
    const vm = this.#vm;
    const tag = vm.bytes[this.#consume(L, 1)]!;
    vm.spendFuel(1);
    // fixint, fixmap, fixarray and fixstr hold their value or length in the tag.
    if (tag < 0x80 || tag >= 0xe0) vm.pushNumber(L, (tag << 24) >> 24);
    else if (tag < 0xa0) this.#readTable(L, tag & 15, tag < 0x90, depth);
    else if (tag < 0xc0) this.#readString(L, tag & 31);
    else if (tag === 0xc0) vm.c.lua_pushnil(L);
    else if (tag === 0xc2 || tag === 0xc3) vm.pushBoolean(L, tag === 0xc3);
    // bin 8, 16 and 32
    else if (tag >= 0xc4 && tag <= 0xc6) this.#readString(L, this.#readUnsigned(L, 1 << (tag - 0xc4)));
    else if (tag === 0xca) vm.pushNumber(L, vm.view.getFloat32(this.#consume(L, 4)));
    else if (tag === 0xcb) vm.pushNumber(L, vm.view.getFloat64(this.#consume(L, 8)));
    else if (tag >= 0xcc && tag <= 0xce) vm.pushNumber(L, this.#readUnsigned(L, 1 << (tag - 0xcc)));
    // Redis reads unsigned 64-bit integers as signed.
    else if (tag >= 0xcf && tag <= 0xd3) vm.pushNumber(L, this.#readSigned(L, 1 << (tag & 3)));
    // str 8, 16 and 32
    else if (tag >= 0xd9 && tag <= 0xdb) this.#readString(L, this.#readUnsigned(L, 1 << (tag - 0xd9)));
    // array 16 and 32, then map 16 and 32
    else if (tag >= 0xdc) this.#readTable(L, this.#readUnsigned(L, 2 << (tag & 1)), tag >= 0xde, depth);
    else vm.fail(L, 'Bad data format in input.');
  }

  #readTable(L: State, count: number, isMap: boolean, depth: number): void {
    const { c } = this.#vm;
    if (depth > maxDepth) this.#vm.fail(L, `stack overflow (${tooManyMessage})`);
    c.luaL_checkstack(L, 6, this.#tooManyMessageAddress);
    const capacity = Math.min(count, maxInitialCapacity);
    c.lua_createtable(L, isMap ? 0 : capacity, isMap ? capacity : 0);
    for (let position = 1; position <= count; position++) {
      this.#readValue(L, depth + 1);
      if (isMap) {
        this.#readValue(L, depth + 1);
        c.lua_rawset(L, -3);
      } else c.lua_rawseti(L, -2, position);
    }
  }

  #readString(L: State, length: number): void {
    this.#vm.c.lua_pushlstring(L, this.#consume(L, length), length);
  }

  /** Reads an unsigned integer of 1, 2 or 4 bytes. */
  #readUnsigned(L: State, length: number): number {
    const at = this.#consume(L, length);
    const { view } = this.#vm;
    if (length === 1) return view.getUint8(at);
    return length === 2 ? view.getUint16(at) : view.getUint32(at);
  }

  #readSigned(L: State, length: number): number {
    if (length === 8) return this.#readSigned(L, 4) * 2 ** 32 + this.#readUnsigned(L, 4);
    const unusedBits = 32 - 8 * length;
    return (this.#readUnsigned(L, length) << unusedBits) >> unusedBits;
  }

  /** Consumes `length` input bytes and returns their address. */
  #consume(L: State, length: number): number {
    if (length > this.#end - this.#at) this.#vm.fail(L, 'Missing bytes in input.');
    this.#at += length;
    return this.#at - length;
  }
}
