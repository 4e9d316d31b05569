import { layout } from '../layout.ts';
import { type Code, code, op } from './instructions.ts';

/*
 * Patches to individual functions. The module has no symbol names, so function and local indexes come from its
 * disassembly.
 */

/**
 * Import slots reused for our host functions. They have suitable types, and only `os` and `io` originally used them.
 */
export const hostImports = { refuel: 5, formatNumber: 7, formatInteger: 8, parseInteger: 14 } as const;

const functions = {
  lua_tointeger: 48,
  luaL_checkinteger: 111,
  luaL_optinteger: 112,
  luaB_tonumber: 160,
  luaO_str2d: 347,
  luaS_newlstr: 389,
  str_byte: 391,
  str_find_aux: 396,
  str_format: 397,
  str_sub: 409,
  /** `sprintf` without floating-point numbers. */
  siprintf: 497,
  sprintf: 498,
  strtoul: 517,
} as const;

/** Functions patched to try a host fast path first, and return 1 if it succeeds. See `number-text.ts`. */
export const fastPaths: ReadonlyMap<number, number> = new Map([
  [functions.luaO_str2d, hostImports.parseInteger],
  [functions.siprintf, hostImports.formatInteger],
  [functions.sprintf, hostImports.formatNumber],
]);

/** Replaces an instruction within the function that has the index `function`. */
export interface Edit {
  readonly function: number;
  readonly instruction: Code;
  /** The expected number of occurrences of the instruction in the function. */
  readonly count: number;
  readonly replacement: Code;
  /** Whether to replace only the first occurrence. */
  readonly isFirstOnly?: boolean;
}

const edit = (name: keyof typeof functions, instruction: Code, count: number, replacement: Code): Edit => ({
  function: functions[name],
  instruction,
  count,
  replacement,
});

/** Tests whether the number in local 3 of `lua_tointeger` fits in a signed 64-bit integer. */
const fitsInt64 = [...code.get(3), op.f64Abs, ...code.f64(2 ** 63), op.f64Lt];
/**
 * Emulates `lua_tointeger` for a number beyond 32 bits, held in local 3. Redis converts it to 64 bits, which gives
 * -2^63 on x86 if it does not fit. Most callers keep the low 32 bits. The rest need a clamped string position.
 */
const wideInteger = [
  ...code.storeI32(
    layout.position,
    code.choose(
      [...fitsInt64, ...code.get(3), ...code.f64(0), op.f64Gt, op.i32And],
      code.i32(2 ** 30),
      code.i32(-(2 ** 30)),
    ),
  ),
  ...code.choose(fitsInt64, [...code.get(3), op.i64TruncF64S, op.i32WrapI64], code.i32(0)),
];

/** Patches calls that read an integer argument to use the clamped position from `wideInteger`, if it stored one. */
function clampPositions(name: keyof typeof functions, callee: keyof typeof functions, count: number): Edit {
  const call = code.call(functions[callee]);
  const stored = code.loadI32(layout.position);
  // In C: `position = 0; result = callee(...); position == 0 ? result : position`.
  return edit(name, call, count, [
    ...code.storeI32(layout.position, code.i32(0)),
    ...call,
    ...stored,
    ...stored,
    op.i32Eqz,
    op.select,
  ]);
}

/** Replaces a truncated integer with the full value that the patched `strtoul` has stored. */
const wideResult = [op.drop, ...code.loadF64(layout.wideNumber)];

export const edits: readonly Edit[] = [
  // Hash up to about 2^8 bytes of a string instead of 2^5, or long keys that differ only in a number would collide.
  { ...edit('luaS_newlstr', code.i32(5), 2, code.i32(8)), isFirstOnly: true },
  // `long` and `ptrdiff_t` are 32 bits wide in WebAssembly, but 64 bits wide in Redis.
  edit('lua_tointeger', code.i32(-(2 ** 31)), 1, wideInteger),
  clampPositions('str_sub', 'luaL_checkinteger', 1),
  clampPositions('str_sub', 'luaL_optinteger', 1),
  clampPositions('str_byte', 'luaL_optinteger', 2),
  clampPositions('str_find_aux', 'luaL_optinteger', 1),
  // `strtoul` computes with 64 bits in local 11, and only its limit and its result are narrower.
  edit('strtoul', code.i64(2n ** 32n - 1n), 4, code.i64(-1n)),
  edit('strtoul', [op.i32WrapI64], 1, [
    op.i32WrapI64,
    ...code.storeF64(layout.wideNumber, [...code.get(11), op.f64ConvertI64U]),
  ]),
  edit('luaB_tonumber', [op.f64ConvertI32U], 1, wideResult),
  edit('luaO_str2d', [op.f64ConvertI32U], 1, wideResult),
  // The argument of a conversion is in local 12.
  edit('str_format', code.call(functions.siprintf), 4, [
    ...code.storeF64(layout.wideNumber, code.get(12)),
    ...code.call(functions.siprintf),
  ]),
];
