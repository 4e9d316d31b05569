import { readFileSync } from 'node:fs';
import { assert, hostLimits } from '#base';
import type { CApi, LuaFunction, State } from './c-api.ts';
import { type Callback, wrapCallbacks } from './encoding.ts';
import { layout } from './layout.ts';
import { Memory } from './memory.ts';
import { formatInteger, formatNumber, isWrittenInFull, parseInteger } from './number-text.ts';
import { Output } from './output.ts';

/** A script's heap limit, in bytes. The module's stack occupies another 4 MiB, most of which is never touched. */
const maxHeapBytes = 63 * 1_048_576;
/** The maximum extra memory for a script that accesses a large amount of stored data. */
const maxAddedBytes = Math.max(0, hostLimits().request.luaBytes - maxHeapBytes);
const minGrowthBytes = 4_194_304;
const pageBytes = 65_536;
/** The units of work ("fuel") allowed between calls to `poll`. They last for tens of microseconds. */
export const fullFuel = 2_000;
/** Copying 2^8 bytes costs one unit of fuel. */
const copyShift = 8;

/** The regions reserved at the top of the stack (see `layout.ts`). */
const savedVariablesStart = layout.heap - (layout.variablesEnd - layout.variables);
const internedStringsStart = savedVariablesStart - 8_192;
const outputBytes = 262_144;
const stackTop = internedStringsStart - outputBytes - 16;

/** Thrown through the module to emulate `longjmp` for Lua errors. */
const longJump = Symbol('Lua error');

let wasmModule: WebAssembly.Module | undefined;

/** An instance of the Lua WebAssembly module, with its C API, memory, fuel and JavaScript callbacks. */
export class Vm extends Memory {
  /** The first address of the memory that scripts can change, after `saveVariables`. */
  static readonly imageStart: number = savedVariablesStart;
  /** The module's exports, which include Lua's C API. */
  c: CApi;
  readonly output: Output = new Output(this, internedStringsStart - outputBytes, outputBytes);
  /** Called when the fuel is used up. May throw to end the script. */
  poll: () => void = () => {};
  /** See `LuaHost.dataBytes`. */
  dataBytes: () => number = () => 0;
  /** Whether the memory has grown. WebAssembly memory cannot shrink, so only `replaceInstance` frees it. */
  hasGrown = false;
  /** The memory size of a new instance. */
  readonly initialBytes: number;
  /** The C function pointer of Lua's `string.format`. */
  stringFormatAddress = 0;
  readonly #internedAddresses = new Map<string, number>();
  #internedStringsEnd = internedStringsStart;
  readonly #callbacks: Callback[] = [];
  /** The index in the module's function table at which the callbacks start. */
  readonly #firstCallback: number;
  #wrappedCallbacks: readonly unknown[] = [];

  constructor() {
    super();
    this.c = this.#instantiate();
    this.initialBytes = this.bytes.length;
    this.#firstCallback = this.c.__indirect_function_table.length;
    this.resetForRun();
  }

  /** How far the running script may exceed the usual limits on its memory and result size. */
  get extraAllowedBytes(): number {
    return Math.min(maxAddedBytes, this.dataBytes());
  }

  get heapEnd(): number {
    return this.word(layout.heapEnd);
  }

  /** Creates a new instance to release grown memory. Callbacks and interned strings keep their addresses. */
  replaceInstance(): void {
    // A new instance has no fuel, so disable polling to keep its startup from being interrupted.
    this.poll = () => {};
    const internedStrings = this.bytes.slice(internedStringsStart, this.#internedStringsEnd);
    this.c = this.#instantiate();
    this.bytes.set(internedStrings, internedStringsStart);
    this.hasGrown = false;
    this.#installCallbacks();
  }

  /** Resets the stack, output and fuel, which an interrupted run may have left in any state. */
  resetForRun(): void {
    this.c.stackRestore(stackTop);
    this.output.reset();
    this.refuel();
  }

  /** Copies the module's C globals to just below the heap, so that a single memory range contains all state. */
  saveVariables(): void {
    this.bytes.copyWithin(savedVariablesStart, layout.variables, layout.variablesEnd);
  }

  restoreVariables(): void {
    this.bytes.copyWithin(layout.variables, savedVariablesStart, layout.heap);
  }

  refuel(): void {
    this.words[layout.fuel >> 2] = fullFuel;
  }

  /**
   * Spends fuel. Every JavaScript loop whose length a script controls must call this. A unit is about 16 simple steps.
   */
  spendFuel(units: number): void {
    const remainingFuel = this.word(layout.fuel) - units;
    this.words[layout.fuel >> 2] = remainingFuel < 0 ? fullFuel : remainingFuel;
    if (remainingFuel < 0) this.poll();
  }

  spendFuelForBytes(byteCount: number): void {
    this.spendFuel(byteCount >>> copyShift);
  }

  /** Registers a callback and returns its C function pointer, which is valid after `link`. */
  registerCallback(run: LuaFunction | Callback): number {
    const callback = typeof run === 'function' ? { run, parameters: 1, hasResult: true } : run;
    return this.#firstCallback + this.#callbacks.push(callback) - 1;
  }

  /** Adds the registered callbacks to the module's function table. Call it once, after the last `registerCallback`. */
  link(): void {
    this.#wrappedCallbacks = wrapCallbacks(this.#callbacks);
    this.#installCallbacks();
  }

  /** Interns a constant C string and returns its address. Never pass script data, because the memory is not freed. */
  intern(text: string): number {
    let address = this.#internedAddresses.get(text);
    if (address === undefined) {
      address = this.#internedStringsEnd;
      this.#internedStringsEnd += text.length + 1;
      assert(this.#internedStringsEnd <= savedVariablesStart, 'the constant strings must fit in their reserved memory');
      this.bytes.set(Buffer.from(`${text}\0`), address);
      this.#internedAddresses.set(text, address);
    }
    return address;
  }

  /** A faster `lua_rawgeti`. `position` must be at least 1. */
  pushTableItem(L: State, index: number, position: number): void {
    if (!this.tryPushArrayItem(L, index, position)) this.c.lua_rawgeti(L, index, position);
  }

  /** Pushes a Latin-1 string. Returns 1, the number of results. */
  pushText(L: State, text: string): number {
    return this.output.clear().addText(text).push(L);
  }

  /** Raises a Lua error that includes the source location, like `luaL_error`. */
  fail(L: State, text: string): never {
    this.c.luaL_where(L, 1);
    this.pushText(L, text);
    this.c.lua_concat(L, 2);
    return this.c.lua_error(L);
  }

  /** Raises Lua's "bad argument" error for argument number `index`. */
  failArgument(L: State, index: number, text: string): never {
    this.pushText(L, text);
    return this.c.luaL_argerror(L, index, this.textAt(this.slot(L, -1)));
  }

  /**
   * Formats a number like `%.*g`. Anything but a short integer is left to C, because `toPrecision` rounds ties
   * differently.
   */
  numberText(L: State, number: number, digits: number): string {
    if (isWrittenInFull(number, digits)) return String(number);
    const { c } = this;
    c.luaL_checkstack(L, /* slots */ 3, this.intern('too many arguments'));
    c.lua_pushcclosure(L, this.stringFormatAddress, /* upvalues */ 0);
    c.lua_pushstring(L, this.intern(`%.${digits}g`));
    this.pushNumber(L, number);
    c.lua_call(L, /* args */ 2, /* results */ 1);
    const slot = this.slot(L, -1);
    this.pop(L, 1);
    return this.latin1(this.textAt(slot), this.lengthAt(slot));
  }

  #installCallbacks(): void {
    const table = this.c.__indirect_function_table;
    for (const callback of this.#wrappedCallbacks) table.set(table.grow(1), callback);
  }

  #instantiate(): CApi {
    wasmModule ??= new WebAssembly.Module(readFileSync(new URL('./lua.wasm', import.meta.url)));
    // Caches lookups in the function table, by C function pointer.
    const protectedFunctions: ((L: State, data: number) => void)[] = [];
    const hostImports: Readonly<Record<string, (...args: [number, number, number]) => unknown>> = {
      refuel: () => {
        this.poll();
        return fullFuel;
      },
      parseInteger: (text, result) => parseInteger(this, text, result),
      formatNumber: (text, format, values) => formatNumber(this, text, format, values),
      formatInteger: (text, format) => formatInteger(this, text, format),
      _emscripten_throw_longjmp: () => {
        throw longJump;
      },
      // Emscripten calls this to run a function that may `longjmp`, as in a protected Lua call.
      invoke_vii: (pointer, L, data) => {
        const top = c.stackSave();
        try {
          protectedFunctions[pointer] ??= c.__indirect_function_table.get(pointer);
          protectedFunctions[pointer]!(L, data);
        } catch (error) {
          // Scripts may catch only Lua errors. Others can interrupt the allocator or collector and corrupt the heap.
          if (error !== longJump) throw error;
          c.stackRestore(top);
          c.setThrew(1, 0);
        }
      },
      emscripten_memcpy_js: (to, from, count) => {
        this.spendFuelForBytes(count);
        this.bytes.copyWithin(to, from, from + count);
      },
      emscripten_resize_heap: (bytes) => Number(this.#grow(bytes >>> 0)),
      // Return an error code, because there are no environment variables.
      environ_sizes_get: () => 1,
    };
    // The other imports serve `os` and `io`, which are never opened.
    const unsupportedImport = (name: string) => (): never => {
      throw new Error(`the interpreter called the unsupported import ${name}`);
    };
    const imports = WebAssembly.Module.imports(wasmModule).map(({ name }) => [
      name,
      hostImports[name] ?? unsupportedImport(name),
    ]);
    const { exports } = createInstance(wasmModule, { host: Object.fromEntries(imports) });
    // Copy the exports, because property access is faster on a plain object.
    const c = { ...exports } as unknown as CApi;
    this.setViews(c.memory.buffer);
    c.__wasm_call_ctors();
    return c;
  }

  /** Grows the memory up to the script's limit. The module cannot grow it by itself, so this enforces the limit. */
  #grow(requestedBytes: number): boolean {
    const maxBytes = layout.heap + maxHeapBytes + this.extraAllowedBytes;
    if (requestedBytes > maxBytes) return false;
    const { memory } = this.c;
    const targetBytes = Math.min(maxBytes, requestedBytes + Math.max(minGrowthBytes, requestedBytes / 8));
    memory.grow(Math.ceil((targetBytes - this.bytes.length) / pageBytes));
    this.hasGrown = true;
    this.setViews(memory.buffer);
    return true;
  }
}

/** Instantiates the module. This can fail because V8 reserves about 10 GB of address space for each instance. */
function createInstance(...args: ConstructorParameters<typeof WebAssembly.Instance>): WebAssembly.Instance {
  try {
    return new WebAssembly.Instance(...args);
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    throw new RangeError(
      'Lua cannot reserve its memory; if virtual memory is limited (ulimit -v), set NODE_OPTIONS=--disable-wasm-trap-handler',
      { cause },
    );
  }
}
