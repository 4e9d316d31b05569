/*
 * The memory layout of `wasmoon-lua5.1`. The addresses are valid only for one build of that WebAssembly module, whose
 * digest `build/patch.ts` checks. The region `ours` holds the values that we add: `fuel`, `position` and `wideNumber`.
 *
 *   0       16     1024        26,096      30,272                                      4,224,576
 *   | unused | ours | constants | variables | stack, growing down | output | names | copy | heap, growing up
 *
 * We reserve the top of the stack for an output buffer, constant strings and a copy of the variables. With that copy,
 * everything that a script can change lies in one contiguous address range.
 */
export const layout = {
  /** i32: the units of work remaining before the host is polled. */
  fuel: 16,
  /** i32: the clamped string position for the most recent integer that exceeded 32 bits. */
  position: 20,
  /** f64: the full value of a number that the C code truncates to 32 bits. */
  wideNumber: 24,
  /** The text `%.14g`. */
  numberFormat: 3_715,
  variables: 26_096,
  /** i32: the end of the heap, maintained by `sbrk`. */
  heapEnd: 26_556,
  variablesEnd: 30_272,
  heap: 4_224_576,
} as const;

/** Field offsets in Lua 5.1's structures, with 32-bit pointers. */
export const offsets = {
  state: { top: 8, base: 12, global: 16 },
  global: { strings: 4, stringSlots: 8, threshold: 64, totalBytes: 68 },
  value: { type: 8, bytes: 16 },
  table: { logNodes: 7, array: 12, nodes: 16, arraySize: 28 },
  string: { length: 12, text: 16 },
  debug: { source: 16, line: 20 },
} as const;
