import { Index, type LuaFunction, LuaType, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';

/**
 * Word offsets of the settings in a `cjson` instance's userdata. Its functions hold that userdata as an upvalue, so
 * restoring the memory image also resets the settings.
 */
export const Setting = {
  /** The nesting limit of `encode`. */
  maxDepth: 0,
  /** The nesting limit of `decode`. */
  maxDecodedDepth: 1,
  /** The significant digits of an encoded number. */
  digits: 2,
  /**
   * Whether an excessively sparse array is encoded as an object instead of raising an error. An array is excessively
   * sparse if its highest key exceeds both `sparseSafe` and `sparseRatio` times its item count.
   */
  convertsSparse: 3,
  sparseRatio: 4,
  sparseSafe: 5,
  /** One of `NonFinitePolicy`. */
  invalidNumbers: 6,
  /** Whether `decode` accepts numbers that JSON forbids, such as NaN and hexadecimal numbers. */
  decodesInvalid: 7,
  /** Accepted for compatibility, but has no effect. */
  keepsBuffer: 8,
} as const;
export type Setting = (typeof Setting)[keyof typeof Setting];

/** The default values, indexed by `Setting`. */
export const defaultSettings: readonly number[] = [1_000, 1_000, 14, 0, 2, 10, 0, 1, 1];

/** An option name is truncated to this length, because an error message may repeat it. */
const maxOptionBytes = 100;

/** What `encode` does with NaN and the infinities. */
export const NonFinitePolicy = { refused: 0, written: 1, null: 2 } as const;

/** Returns the index in `vm.words` at which the current `cjson` instance's settings begin. */
export function settingsIndexOf(vm: Vm, L: State): number {
  return vm.c.lua_touserdata(L, Index.firstUpvalue) >> 2;
}

/** Creates the setting accessors. Each sets the value if given an argument, and returns the current value. */
export function settingFunctions(vm: Vm): Readonly<Record<string, LuaFunction>> {
  const maxInteger = 2 ** 31 - 1;
  // Accepts an integer as argument number `index`. A missing or nil argument leaves the setting unchanged.
  const integerAccessor =
    (setting: Setting, min: number, max: number, index = 1): LuaFunction =>
    (L) => {
      const at = settingsIndexOf(vm, L) + setting;
      if (vm.c.lua_type(L, index) > LuaType.nil) {
        const value = vm.c.luaL_checkinteger(L, index);
        if (value < min || value > max) vm.failArgument(L, 1, `expected integer between ${min} and ${max}`);
        vm.words[at] = value;
      }
      vm.pushNumber(L, vm.words[at]!);
      return 1;
    };
  // Accepts a boolean or one of `names`, whose first two entries mean false and true.
  const choiceAccessor =
    (setting: Setting, names: readonly string[] = ['off', 'on']): LuaFunction =>
    (L) => {
      const at = settingsIndexOf(vm, L) + setting;
      const type = vm.c.lua_type(L, 1);
      if (type === LuaType.boolean) vm.words[at] = vm.c.lua_toboolean(L, 1);
      else if (type > LuaType.nil) {
        const name = vm.latin1(vm.c.luaL_checklstring(L, 1, 0), Math.min(maxOptionBytes, vm.lengthAt(vm.slot(L, 1))));
        if (!names.includes(name)) vm.failArgument(L, 1, `invalid option '${name}'`);
        vm.words[at] = names.indexOf(name);
      }
      const value = vm.words[at]!;
      if (value > 1) return vm.pushText(L, names[value]!);
      vm.pushBoolean(L, value === 1);
      return 1;
    };
  const sparseAccessors = [
    choiceAccessor(Setting.convertsSparse),
    integerAccessor(Setting.sparseRatio, 0, maxInteger, /* index */ 2),
    integerAccessor(Setting.sparseSafe, 0, maxInteger, /* index */ 3),
  ];
  return {
    encode_max_depth: integerAccessor(Setting.maxDepth, 1, maxInteger),
    decode_max_depth: integerAccessor(Setting.maxDecodedDepth, 1, maxInteger),
    encode_number_precision: integerAccessor(Setting.digits, 1, 17),
    encode_invalid_numbers: choiceAccessor(Setting.invalidNumbers, ['off', 'on', 'null']),
    decode_invalid_numbers: choiceAccessor(Setting.decodesInvalid),
    encode_keep_buffer: choiceAccessor(Setting.keepsBuffer),
    encode_sparse_array: (L) => {
      // Pad missing arguments with nil, so that one accessor's result is not read as the next accessor's argument.
      vm.c.lua_settop(L, sparseAccessors.length);
      for (const accessor of sparseAccessors) accessor(L);
      return sparseAccessors.length;
    },
  };
}
