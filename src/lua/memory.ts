import { fromLatin1 } from '#base';
import { LuaType, type State } from './c-api.ts';
import { offsets } from './layout.ts';

const { state, value, string, table } = offsets;

/**
 * Typed views of the module's memory. Reading Lua's structures directly avoids most C API calls. A slot is the address
 * of a stack value. Any call that allocates can replace the views and move the slots.
 */
export class Memory {
  bytes: Uint8Array = new Uint8Array();
  words: Int32Array = new Int32Array();
  doubles: Float64Array = new Float64Array();
  view: DataView = new DataView(new ArrayBuffer(0));

  /** Call this whenever the memory has grown. */
  protected setViews(buffer: ArrayBuffer): void {
    this.bytes = new Uint8Array(buffer);
    this.words = new Int32Array(buffer);
    this.doubles = new Float64Array(buffer);
    this.view = new DataView(buffer);
  }

  /** Reads the signed 32-bit integer at an aligned byte address. */
  word(address: number): number {
    return this.words[address >> 2]!;
  }

  latin1(from: number, length: number): string {
    return fromLatin1(this.bytes.subarray(from, from + length));
  }

  /** Returns the number of values on the stack, like `lua_gettop`. */
  stackSize(L: State): number {
    // Each value takes 16 bytes.
    return (this.word(L + state.top) - this.word(L + state.base)) >> 4;
  }

  /** Returns the address of the value at a stack index, which must be valid. 1 is the bottom, and -1 the top. */
  slot(L: State, index: number): number {
    return index > 0
      ? this.word(L + state.base) + value.bytes * (index - 1)
      : this.word(L + state.top) + value.bytes * index;
  }

  pop(L: State, count: number): void {
    this.words[(L + state.top) >> 2]! -= value.bytes * count;
  }

  pushNumber(L: State, number: number): void {
    this.doubles[this.#push(L, LuaType.number) >> 3] = number;
  }

  pushBoolean(L: State, isTrue: boolean): void {
    this.words[this.#push(L, LuaType.boolean) >> 2] = isTrue ? 1 : 0;
  }

  typeAt(slot: number): number {
    return this.word(slot + value.type);
  }

  numberAt(slot: number): number {
    return this.doubles[slot >> 3]!;
  }

  /** Returns the value of the boolean in a slot. The caller must have checked the type. */
  isTrueAt(slot: number): boolean {
    return this.word(slot) !== 0;
  }

  /** Returns the address of a string's NUL-terminated bytes. */
  textAt(slot: number): number {
    return this.word(slot) + string.text;
  }

  /** Returns the length in bytes of the string in a slot. */
  lengthAt(slot: number): number {
    return this.word(this.word(slot) + string.length);
  }

  /** Whether a table may have entries in its hash part. False means that it uses only its array part. */
  mayHaveHashEntries(slot: number): boolean {
    const address = this.word(slot);
    // The hash part has 2^logNodes nodes. A table without one points to a single node with a nil value.
    return this.bytes[address + table.logNodes] !== 0 || this.typeAt(this.word(address + table.nodes)) !== LuaType.nil;
  }

  /**
   * Pushes an element from the array part of the table at `index`. `position` must be at least 1. Returns false if it
   * is past the end of that part.
   */
  protected tryPushArrayItem(L: State, index: number, position: number): boolean {
    const address = this.word(this.slot(L, index));
    if (position > this.word(address + table.arraySize)) return false;
    const item = this.word(address + table.array) + value.bytes * (position - 1);
    const { words } = this;
    const slot = this.#push(L, this.typeAt(item));
    // Copy the 8-byte payload, whatever its type.
    words[slot >> 2] = words[item >> 2]!;
    words[(slot >> 2) + 1] = words[(item >> 2) + 1]!;
    return true;
  }

  /** Pushes a value of this type, and returns its slot for the caller to fill in. The stack must have room. */
  #push(L: State, type: number): number {
    const { words } = this;
    const slot = words[(L + state.top) >> 2]!;
    words[(L + state.top) >> 2] = slot + value.bytes;
    words[(slot + value.type) >> 2] = type;
    return slot;
  }
}
