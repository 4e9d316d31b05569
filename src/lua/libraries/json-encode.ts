import { LuaType, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';
import { Char, escapedCharacters, escapeLetters } from './json-characters.ts';
import { NonFinitePolicy, Setting, settingsIndexOf } from './json-settings.ts';
import { readKeyPosition } from './library.ts';

/** The names in error messages, indexed by Lua's type tag. */
const typeNames = ['nil', 'boolean', 'userdata', 'number', 'string', 'table', 'function', 'userdata', 'thread'];

/** The escape sequence for each byte, or an empty string if it needs none. */
const escapes = Array.from({ length: 256 }, (_, byte) => {
  const escapeIndex = escapedCharacters.indexOf(String.fromCharCode(byte));
  if (escapeIndex !== -1) return `\\${escapeLetters[escapeIndex]}`;
  return byte < 0x20 || byte === 0x7f ? `\\u${byte.toString(16).padStart(4, '0')}` : '';
});
/** 1 for each byte that needs no escape. */
const isPlain = Uint8Array.from(escapes, (text) => Number(text === ''));
const maxEscapeBytes = 6;
/** Strings are encoded in parts of this length, so that the script's time limit can be checked between parts. */
const partBytes = 1_024;

/** Implements `cjson.encode`. */
export class JsonEncoder {
  readonly #vm: Vm;
  /** The position of the current `cjson` instance's settings in `vm.words`. */
  #settingsIndex = 0;

  constructor(vm: Vm) {
    this.#vm = vm;
  }

  /** Replaces the value on top of the stack with its JSON text. Returns 1, the number of results. */
  encode(L: State): number {
    const vm = this.#vm;
    this.#settingsIndex = settingsIndexOf(vm, L);
    vm.output.clear();
    this.#writeValue(L, /* depth */ 1);
    return vm.output.push(L);
  }

  /** Writes the value on top of the stack, and removes it. */
  #writeValue(L: State, depth: number): void {
    const vm = this.#vm;
    const slot = vm.slot(L, -1);
    const type = vm.typeAt(slot);
    vm.spendFuel(1);
    if (type === LuaType.string) this.#writeString(slot);
    else if (type === LuaType.number) this.#writeNumber(L, vm.numberAt(slot));
    else if (type === LuaType.boolean) vm.output.addText(vm.isTrueAt(slot) ? 'true' : 'false');
    else if (type === LuaType.table) this.#writeTable(L, depth);
    // The only userdata that a script can see is `cjson.null`.
    else if (type === LuaType.nil || type === LuaType.userdata) vm.output.addText('null');
    else this.#fail(L, type, 'type not supported');
    vm.pop(L, 1);
  }

  #writeString(slot: number): void {
    const vm = this.#vm;
    const { output } = vm;
    let from = vm.textAt(slot);
    const end = from + vm.lengthAt(slot);
    output.addByte(Char.quote);
    while (from < end) {
      const partEnd = Math.min(end, from + partBytes);
      output.ensureCapacity(maxEscapeBytes * (partEnd - from));
      vm.spendFuel((partEnd - from) >> 4);
      // Read the view only now, because growing the output can replace it.
      const { bytes } = vm;
      let to = output.end;
      for (; from < partEnd; from++) {
        const byte = bytes[from]!;
        if (isPlain[byte]) bytes[to++] = byte;
        else for (let i = 0, text = escapes[byte]!; i < text.length; i++) bytes[to++] = text.charCodeAt(i);
      }
      output.length = to - output.start;
    }
    output.addByte(Char.quote);
  }

  #writeNumber(L: State, number: number): void {
    const vm = this.#vm;
    const policy = Number.isFinite(number) ? NonFinitePolicy.written : this.#setting(Setting.invalidNumbers);
    if (policy === NonFinitePolicy.refused) this.#fail(L, LuaType.number, 'must not be NaN or Infinity');
    vm.output.addText(
      policy === NonFinitePolicy.null ? 'null' : vm.numberText(L, number, this.#setting(Setting.digits)),
    );
  }

  #writeTable(L: State, depth: number): void {
    const vm = this.#vm;
    const { c, output } = vm;
    if (depth > this.#setting(Setting.maxDepth) || !c.lua_checkstack(L, /* slots */ 4))
      vm.fail(L, `Cannot serialise, excessive depth (${depth})`);
    const tableIndex = vm.stackSize(L);
    const length = this.#checkArrayLength(L, tableIndex);
    if (length === 0) return this.#writeObject(L, tableIndex, depth);
    for (let position = 1; position <= length; position++) {
      output.addByte(position === 1 ? Char.arrayBegin : Char.comma);
      vm.pushTableItem(L, tableIndex, position);
      this.#writeValue(L, depth + 1);
    }
    output.addByte(Char.arrayEnd);
  }

  #writeObject(L: State, tableIndex: number, depth: number): void {
    const vm = this.#vm;
    const { c, output } = vm;
    output.addByte(Char.objectBegin);
    c.lua_pushnil(L);
    for (let count = 0; c.lua_next(L, tableIndex); count++) {
      if (count > 0) output.addByte(Char.comma);
      const keySlot = vm.slot(L, -2);
      const type = vm.typeAt(keySlot);
      if (type === LuaType.string) this.#writeString(keySlot);
      else if (type === LuaType.number) {
        output.addByte(Char.quote);
        this.#writeNumber(L, vm.numberAt(keySlot));
        output.addByte(Char.quote);
      } else this.#fail(L, type, 'table key must be a number or string');
      output.addByte(Char.colon);
      this.#writeValue(L, depth + 1);
    }
    output.addByte(Char.objectEnd);
  }

  /**
   * Returns the array length of the table at `tableIndex`, or 0 if it must be encoded as an object. Raises an
   * error for an excessively sparse array, unless `Setting.convertsSparse` is on.
   */
  #checkArrayLength(L: State, tableIndex: number): number {
    const vm = this.#vm;
    let highestKey = 0;
    let count = 0;
    vm.c.lua_pushnil(L);
    while (vm.c.lua_next(L, tableIndex)) {
      const position = readKeyPosition(vm, L);
      if (position === 0) {
        // The key is not a positive integer. Pop it and its value to end the iteration.
        vm.pop(L, 2);
        return 0;
      }
      highestKey = Math.max(highestKey, position);
      vm.pop(L, 1);
      count++;
    }
    const ratio = this.#setting(Setting.sparseRatio);
    const isDense = ratio === 0 || highestKey <= this.#setting(Setting.sparseSafe) || highestKey <= ratio * count;
    if (isDense && highestKey < 2 ** 31) return highestKey;
    return this.#setting(Setting.convertsSparse) ? 0 : this.#fail(L, LuaType.table, 'excessively sparse array');
  }

  #setting(setting: Setting): number {
    return this.#vm.words[this.#settingsIndex + setting]!;
  }

  #fail(L: State, type: number, reason: string): never {
    return this.#vm.fail(L, `Cannot serialise ${typeNames[type]}: ${reason}`);
  }
}
