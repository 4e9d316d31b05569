import { encodeUnsigned } from '../encoding.ts';

/* The instructions that the patch inserts or searches for, named as in the WebAssembly text format. */

export type Code = readonly number[];

/** A signed number in LEB128. */
function encodeSigned(value: bigint): number[] {
  const low = Number(value & 127n);
  return value >= -64n && value < 64n ? [low] : [128 | low, ...encodeSigned(value >> 7n)];
}

const i32Const = (value: number): Code => [0x41, ...encodeSigned(BigInt(value))];

export const op = {
  unreachable: 0x00,
  loop: 0x03,
  return: 0x0f,
  drop: 0x1a,
  select: 0x1b,
  i32Eqz: 0x45,
  i32LtS: 0x48,
  f64Lt: 0x63,
  f64Gt: 0x64,
  i32Sub: 0x6b,
  i32And: 0x71,
  f64Abs: 0x99,
  i32WrapI64: 0xa7,
  i64TruncF64S: 0xb0,
  f64ConvertI32U: 0xb8,
  f64ConvertI64U: 0xba,
} as const;

/** Encoders for instructions with operands. Loads and stores end with their alignment (log 2) and an offset of 0. */
export const code = {
  call: (index: number): Code => [0x10, ...encodeUnsigned(index)],
  get: (local: number): Code => [0x20, ...encodeUnsigned(local)],
  set: (local: number): Code => [0x21, ...encodeUnsigned(local)],
  getGlobal: (index: number): Code => [0x23, index],
  setGlobal: (index: number): Code => [0x24, index],
  i32: (value: number): Code => i32Const(value),
  i64: (value: bigint): Code => [0x42, ...encodeSigned(value)],
  f64: (value: number): Code => {
    const bytes = Buffer.alloc(8);
    bytes.writeDoubleLE(value);
    return [0x44, ...bytes];
  },
  loadI32: (address: number): Code => [...i32Const(address), 0x28, 2, 0],
  loadF64: (address: number): Code => [...i32Const(address), 0x2b, 3, 0],
  storeI32: (address: number, value: Code): Code => [...i32Const(address), ...value, 0x36, 2, 0],
  storeF64: (address: number, value: Code): Code => [...i32Const(address), ...value, 0x39, 3, 0],
  /** An `if` block without a result. */
  when: (condition: Code, body: Code): Code => [...condition, 0x04, 0x40, ...body, 0x0b],
  /** An if/else expression with an i32 result. */
  choose: (condition: Code, whenTrue: Code, whenFalse: Code): Code => [
    ...condition,
    0x04,
    0x7f,
    ...whenTrue,
    0x05,
    ...whenFalse,
    0x0b,
  ],
} as const;

/** Reads a module, or a part of it. */
export class Reader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.#at++]!;
  }

  /** Reads an unsigned LEB128 number. */
  number(): number {
    const byte = this.byte();
    return byte < 128 ? byte : byte - 128 + 128 * this.number();
  }

  take(count: number): Uint8Array {
    this.#at += count;
    return this.#bytes.subarray(this.#at - count, this.#at);
  }

  /** Reads length-prefixed bytes. */
  sized(): Uint8Array {
    return this.take(this.number());
  }

  /** Reads a count, and then calls `read` for that many items. */
  vector<Item>(read: (at: number) => Item): Item[] {
    return Array.from({ length: this.number() }, (_, at) => read(at));
  }

  /**
   * Reads the next instruction and its operands. Throws if it is unknown or could copy memory without spending fuel.
   */
  instruction(): Uint8Array {
    const start = this.#at;
    const opcode = this.byte();
    const within = (low: number, high: number): boolean => opcode >= low && opcode <= high;
    // br_table
    if (opcode === 0x0e) this.#skipNumbers(this.number() + 1);
    // f32.const and f64.const
    else if (within(0x43, 0x44)) this.take(opcode === 0x43 ? 4 : 8);
    // call_indirect, loads and stores
    else if (opcode === 0x11 || within(0x28, 0x3e)) this.#skipNumbers(2);
    // Blocks, branches, call, variables, memory.size and integer constants
    else if (
      within(0x02, 0x04) ||
      within(0x0c, 0x0d) ||
      within(0x20, 0x24) ||
      [0x10, 0x3f, 0x41, 0x42].includes(opcode)
    )
      this.#skipNumbers(1);
    // Control, drop, select and numeric instructions have no operands.
    else if (![0x00, 0x01, 0x05, 0x0b, 0x0f, 0x1a, 0x1b].includes(opcode) && !within(0x45, 0xc4))
      throw new Error(`unknown instruction 0x${opcode.toString(16)}`);
    return this.#bytes.subarray(start, this.#at);
  }

  #skipNumbers(numbers: number): void {
    for (let left = numbers; left > 0; left--) this.number();
  }
}
