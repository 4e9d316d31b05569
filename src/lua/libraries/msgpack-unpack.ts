import type { State } from '../c-api.ts';
import type { Vm } from '../vm.ts';

/** Deeper nesting could overflow the Node.js stack before Lua's. */
const maxDepth = 2_000;
/** Caps table preallocation, because the count in the input is untrusted. */
const maxInitialCapacity = 64;
const tooManyMessage = 'too many values at once; use unpack_one or unpack_limit';

/** MessagePack's type tags. The forms of a type have consecutive tags, and each is twice as wide as the last. */
const Tag = {
  fixmap: 0x80,
  fixarray: 0x90,
  fixstr: 0xa0,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  bin8: 0xc4,
  bin32: 0xc6,
  float32: 0xca,
  float64: 0xcb,
  uint8: 0xcc,
  uint32: 0xce,
  uint64: 0xcf,
  int64: 0xd3,
  str8: 0xd9,
  str32: 0xdb,
  array16: 0xdc,
  map16: 0xde,
  negativeFixint: 0xe0,
} as const;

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
   * pushes all values and no offset. Returns the number of results.
   */
  unpack(L: State, limit: number, offset: number): number {
    const vm = this.#vm;
    const inputAddress = vm.c.luaL_checklstring(L, 1, /* lengthPointer */ 0);
    const length = vm.lengthAt(vm.slot(L, 1));
    const unpacksAll = limit === 0 && offset === 0;
    // These messages match Redis's, which show only the low 32 bits of the offset, and the input length as the limit.
    if (offset < 0 || limit < 0)
      vm.fail(L, `Invalid request to unpack with offset of ${offset | 0} and limit of ${length}.`);
    if (offset > length) vm.fail(L, `Start offset ${offset | 0} greater than input length ${length}.`);
    vm.c.lua_settop(L, 1);
    this.#at = inputAddress + offset;
    this.#end = inputAddress + length;
    let count = 0;
    for (; this.#at < this.#end && (unpacksAll || count < limit); count++) {
      vm.c.luaL_checkstack(L, /* slots */ 4, this.#tooManyMessageAddress);
      this.#readValue(L, /* depth */ 1);
    }
    if (unpacksAll) return count;
    vm.pushNumber(L, this.#at === this.#end ? -1 : this.#at - inputAddress);
    // Move the offset in front of the values, just above the input string.
    vm.c.lua_insert(L, 2);
    return count + 1;
  }

  /** Decodes one value and pushes it. The tag ranges come from the format table in the MessagePack specification. */
  #readValue(L: State, depth: number): void {
    const vm = this.#vm;
    const tag = vm.bytes[this.#consume(L, 1)]!;
    vm.spendFuel(1);
    // fixint, fixmap, fixarray and fixstr hold their value or length in the tag.
    if (tag < Tag.fixmap || tag >= Tag.negativeFixint) vm.pushNumber(L, (tag << 24) >> 24);
    else if (tag < Tag.fixstr) this.#readTable(L, tag & 15, tag < Tag.fixarray, depth);
    else if (tag < Tag.nil) this.#readString(L, tag & 31);
    else if (tag === Tag.nil) vm.c.lua_pushnil(L);
    else if (tag === Tag.false || tag === Tag.true) vm.pushBoolean(L, tag === Tag.true);
    else if (tag >= Tag.bin8 && tag <= Tag.bin32) this.#readString(L, this.#readUnsigned(L, 1 << (tag - Tag.bin8)));
    else if (tag === Tag.float32) vm.pushNumber(L, vm.view.getFloat32(this.#consume(L, 4)));
    else if (tag === Tag.float64) vm.pushNumber(L, vm.view.getFloat64(this.#consume(L, 8)));
    else if (tag >= Tag.uint8 && tag <= Tag.uint32) vm.pushNumber(L, this.#readUnsigned(L, 1 << (tag - Tag.uint8)));
    // Redis reads unsigned 64-bit integers as signed. The tag's low two bits give the width.
    else if (tag >= Tag.uint64 && tag <= Tag.int64) vm.pushNumber(L, this.#readSigned(L, 1 << (tag & 3)));
    else if (tag >= Tag.str8 && tag <= Tag.str32) this.#readString(L, this.#readUnsigned(L, 1 << (tag - Tag.str8)));
    // array 16 and 32, then map 16 and 32
    else if (tag >= Tag.array16) this.#readTable(L, this.#readUnsigned(L, 2 << (tag & 1)), tag >= Tag.map16, depth);
    else vm.fail(L, 'Bad data format in input.');
  }

  #readTable(L: State, count: number, isMap: boolean, depth: number): void {
    const { c } = this.#vm;
    if (depth > maxDepth) this.#vm.fail(L, `stack overflow (${tooManyMessage})`);
    c.luaL_checkstack(L, /* slots */ 6, this.#tooManyMessageAddress);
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
