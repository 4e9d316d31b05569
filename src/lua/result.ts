import { spend } from '#base';
import { LuaType, type State } from './c-api.ts';
import { outOfMemoryError } from './errors.ts';
import type { LuaConverters, LuaResult, LuaTypes } from './host.ts';
import { toLong } from './number-text.ts';
import { bytesAt, setError, textOf } from './strings.ts';
import type { Vm } from './vm.ts';

/** The fields that mark a typed reply, in the order that Redis checks them. */
const typedFields = [
  { name: 'err', type: LuaType.string },
  { name: 'ok', type: LuaType.string },
  { name: 'double', type: LuaType.number },
  { name: 'map', type: LuaType.table },
  { name: 'set', type: LuaType.table },
  { name: 'big_number', type: LuaType.string },
  { name: 'verbatim_string', type: LuaType.table },
] as const;

const maxDepth = 1_000;
/** Maximum result size. A few tables that refer to each other could otherwise expand without bound. */
const maxBytes = 33_554_432;
/** What each value counts towards `maxBytes`, in addition to the bytes of a string. */
const valueOverheadBytes = 9;
/** The approximate memory used by each value in the reply, which is charged to the current request. */
const replyBytesPerValue = 64;

/** Converts the result of a script. It ignores metatables, as Redis does. */
export class ResultReader<Typed> {
  readonly #vm: Vm;
  readonly #converters: LuaConverters<Typed>;
  readonly #fieldNameAddresses: readonly number[];
  #resultBytes = 0;

  constructor(vm: Vm, converters: LuaConverters<Typed>) {
    this.#vm = vm;
    this.#converters = converters;
    this.#fieldNameAddresses = typedFields.map(({ name }) => vm.intern(name));
  }

  /** Converts the value on top of the stack, and removes it. */
  read(L: State): LuaResult<Typed> {
    this.#resultBytes = 0;
    return this.#readValue(L, /* depth */ 1);
  }

  #readValue(L: State, depth: number): LuaResult<Typed> {
    const vm = this.#vm;
    const slot = vm.slot(L, -1);
    const type = vm.typeAt(slot);
    const bytes = type === LuaType.string ? vm.lengthAt(slot) : 0;
    this.#resultBytes += valueOverheadBytes + bytes;
    // The first comparison avoids reading `extraAllowedBytes`, which calls the host, for every value.
    if (this.#resultBytes > maxBytes && this.#resultBytes > maxBytes + vm.extraAllowedBytes) throw outOfMemoryError();
    spend(replyBytesPerValue);
    // Count the work towards the time limit: one unit per value, and one per 256 bytes.
    vm.spendFuel(1 + (bytes >> 8));
    let result: LuaResult<Typed>;
    if (type === LuaType.string) result = bytesAt(vm, slot);
    else if (type === LuaType.number) result = toInteger(vm.numberAt(slot));
    else if (type === LuaType.table) result = this.#readTable(L, depth);
    else if (type === LuaType.boolean && vm.isTrueAt(slot)) result = 1;
    vm.pop(L, 1);
    return result;
  }

  /** Converts the table on top of the stack, and leaves it there. */
  #readTable(L: State, depth: number): LuaResult<Typed> {
    const vm = this.#vm;
    const { c } = vm;
    const tableIndex = vm.stackSize(L);
    if (depth > maxDepth || !c.lua_checkstack(L, /* slots */ 8)) {
      setError(vm, L, 'ERR reached lua stack limit');
      c.lua_error(L);
    }
    // A table without a hash part has no named fields.
    const fieldCount = vm.mayHaveHashEntries(vm.slot(L, tableIndex)) ? typedFields.length : 0;
    for (let at = 0; at < fieldCount; at++) {
      const field = typedFields[at]!;
      const hasField = this.#pushField(L, tableIndex, this.#fieldNameAddresses[at]!) === field.type;
      const result = hasField ? this.#readTypedValue(L, field.name, depth) : undefined;
      vm.pop(L, vm.stackSize(L) - tableIndex);
      if (result !== undefined) return result;
    }
    // Any other table is an array, which ends at its first nil.
    const items: LuaResult<Typed>[] = [];
    for (;;) {
      vm.pushTableItem(L, tableIndex, items.length + 1);
      if (vm.typeAt(vm.slot(L, -1)) === LuaType.nil) break;
      items.push(this.#readValue(L, depth + 1));
    }
    vm.pop(L, 1);
    return items;
  }

  /** Pushes a table's field and returns its Lua type. */
  #pushField(L: State, tableIndex: number, nameAddress: number): number {
    const vm = this.#vm;
    vm.c.lua_pushstring(L, nameAddress);
    vm.c.lua_rawget(L, tableIndex);
    return vm.typeAt(vm.slot(L, -1));
  }

  /** Converts the typed field on top of the stack. Returns undefined if its content is invalid. */
  #readTypedValue(L: State, field: keyof LuaTypes<Typed>, depth: number): Typed | undefined {
    const vm = this.#vm;
    const converters = this.#converters;
    switch (field) {
      case 'double':
        return converters.double(vm.numberAt(vm.slot(L, -1)));
      case 'map':
        return converters.map(this.#readEntries(L, depth, (key) => [key, this.#readValue(L, depth + 1)] as const));
      case 'set':
        return converters.set(
          this.#readEntries(L, depth, (key) => {
            vm.pop(L, 1);
            return key;
          }),
        );
      case 'verbatim_string':
        if (this.#pushField(L, vm.stackSize(L), vm.intern('string')) !== LuaType.string) return undefined;
    }
    // In all remaining cases, the text is now on top of the stack.
    return converters[field](textOf(this.#readValue(L, depth) as Uint8Array));
  }

  /** Maps the entries of the table on top of the stack. `convert` receives each key and must pop its value. */
  #readEntries<Entry>(L: State, depth: number, convert: (key: LuaResult<Typed>) => Entry): Entry[] {
    const { c } = this.#vm;
    const tableIndex = this.#vm.stackSize(L);
    const entries: Entry[] = [];
    c.lua_pushnil(L);
    while (c.lua_next(L, tableIndex)) {
      // Convert a copy of the key, because `lua_next` needs the original.
      c.lua_pushvalue(L, -2);
      entries.push(convert(this.#readValue(L, depth + 1)));
    }
    return entries;
  }
}

function toInteger(value: number): number | bigint {
  const integer = Math.trunc(value);
  // Adding 0 converts -0 to 0.
  return Number.isSafeInteger(integer) ? integer + 0 : toLong(integer);
}
