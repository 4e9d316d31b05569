import { copyBytes } from '#base';
import type { CApi, State } from './c-api.ts';
import { outOfMemoryError } from './errors.ts';

/** Up to this length, a loop is faster than `copyWithin`. */
const maxLoopCopyBytes = 32;
/** Requests of this size or more fail without calling `malloc`, whose argument has only 32 bits. */
const capacityLimit = 2 ** 30;

export interface OutputContext {
  readonly c: Pick<CApi, 'malloc' | 'free' | 'lua_pushlstring'>;
  readonly bytes: Uint8Array;
  /** Counts the work of copying this many bytes towards the script's time limit. */
  spendFuelForBytes(count: number): void;
}

/**
 * A buffer in the module's memory for building Lua strings. It is shared, so no script code may run while it is in use.
 * It starts in a fixed area outside the heap, and moves to the heap when it outgrows that area.
 */
export class Output {
  /** The buffer's address, which changes when it grows. */
  start: number;
  length = 0;
  readonly #vm: OutputContext;
  readonly #fixedStart: number;
  readonly #fixedCapacity: number;
  #capacity: number;

  constructor(vm: OutputContext, start: number, capacity: number) {
    this.#vm = vm;
    this.start = this.#fixedStart = start;
    this.#capacity = this.#fixedCapacity = capacity;
  }

  get end(): number {
    return this.start + this.length;
  }

  /** Returns to the fixed area without freeing anything. Call after the heap has been replaced. */
  reset(): void {
    this.start = this.#fixedStart;
    this.#capacity = this.#fixedCapacity;
    this.length = 0;
  }

  /** Frees any heap allocation and returns to the fixed area. */
  release(): void {
    if (this.start !== this.#fixedStart) this.#vm.c.free(this.start);
    this.reset();
  }

  clear(): this {
    this.length = 0;
    return this;
  }

  /** Makes room for `count` more bytes. Throws a `LuaError` if there is not enough memory. */
  ensureCapacity(count: number): void {
    const { length } = this;
    if (length + count <= this.#capacity) return;
    const capacity = 2 * (length + count);
    const start = capacity < capacityLimit ? this.#vm.c.malloc(capacity) : 0;
    if (start === 0) throw outOfMemoryError();
    this.#vm.bytes.copyWithin(start, this.start, this.end);
    this.release();
    this.start = start;
    this.length = length;
    this.#capacity = capacity;
  }

  /** Appends `count` bytes for the caller to fill in, and returns their address. */
  reserve(count: number): number {
    this.ensureCapacity(count);
    this.length += count;
    return this.end - count;
  }

  addByte(byte: number): void {
    // Reserve before reading `bytes`, because growing the memory replaces that view.
    const at = this.reserve(1);
    this.#vm.bytes[at] = byte;
  }

  /** Appends Latin-1 text. */
  addText(text: string): this {
    const at = this.reserve(text.length);
    const { bytes } = this.#vm;
    for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
    return this;
  }

  /** Appends bytes from the module's memory. */
  addRange(from: number, count: number): void {
    const at = this.reserve(count);
    const { bytes } = this.#vm;
    if (count <= maxLoopCopyBytes) for (let i = 0; i < count; i++) bytes[at + i] = bytes[from + i]!;
    else {
      bytes.copyWithin(at, from, from + count);
      this.#vm.spendFuelForBytes(count);
    }
  }

  /** Replaces the content, and returns its address. */
  set(source: Uint8Array, length: number = source.length): number {
    const at = this.clear().reserve(length);
    copyBytes(source, 0, this.#vm.bytes, at, length);
    return at;
  }

  /** Pushes the content as a string. Returns 1, the number of results. */
  push(L: State): number {
    this.#vm.c.lua_pushlstring(L, this.start, this.length);
    return 1;
  }
}
