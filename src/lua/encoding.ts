/* The binary format of WebAssembly: https://webassembly.github.io/spec/core/binary/ */

export const Section = { type: 1, import: 2, function: 3, export: 7, code: 10 } as const;
export const i32 = 0x7f;
const functionTypeTag = 0x60;
/** Marks an import or export as a function. */
const functionKind = 0;
/** The magic number `\0asm`, followed by version 1. */
export const header: readonly number[] = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];

/** An unsigned number in LEB128. */
export function encodeUnsigned(value: number): number[] {
  return value < 128 ? [value] : [128 | (value & 127), ...encodeUnsigned(value >>> 7)];
}

/** Prefixes bytes with their length. */
export function withLengthPrefix(bytes: readonly number[]): number[] {
  return encodeUnsigned(bytes.length).concat(bytes);
}

export function encodeVector(items: readonly (readonly number[])[]): number[] {
  return encodeUnsigned(items.length).concat(...(items as number[][]));
}

export function encodeName(text: string): number[] {
  return withLengthPrefix([...Buffer.from(text)]);
}

/** A JavaScript function whose parameters and result are 32-bit integers. */
export interface Callback {
  readonly run: (...args: never[]) => unknown;
  /** The number of parameters. */
  readonly parameters: number;
  readonly hasResult: boolean;
}

/** Wraps JavaScript callbacks for use in a WebAssembly table, by passing them through a small generated module. */
export function wrapCallbacks(callbacks: readonly Callback[]): readonly unknown[] {
  const section = (id: number, encode: (callback: Callback, at: number) => number[]): number[] => [
    id,
    ...withLengthPrefix(encodeVector(callbacks.map(encode))),
  ];
  // Callback n has the name "n", type index n and function index n, so its import and export share this encoding.
  const functionEntry = (at: number): number[] => [...encodeName(String(at)), functionKind, ...encodeUnsigned(at)];
  const bytes = Uint8Array.from([
    ...header,
    ...section(Section.type, ({ parameters, hasResult }) => [
      functionTypeTag,
      ...withLengthPrefix(new Array(parameters).fill(i32)),
      ...withLengthPrefix(hasResult ? [i32] : []),
    ]),
    ...section(Section.import, (_, at) => [...encodeName(''), ...functionEntry(at)]),
    ...section(Section.export, (_, at) => functionEntry(at)),
  ]);
  const imports = { '': Object.fromEntries(callbacks.map(({ run }, at) => [at, run])) };
  return Object.values(new WebAssembly.Instance(new WebAssembly.Module(bytes), imports).exports);
}
