import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Copies, copyBytes } from '@dcache/base';
import { DcacheError, RespError, type RespReply } from '@dcache/protocol/commands';
import { textOf } from '../arguments.js';
import { LuaImage } from './lua-image.js';
import { LuaWriter, readResult } from './lua-values.js';
import { prelude } from './prelude.js';

/** The functions of `lua/host.c`. Pointers are addresses in the memory. */
interface LuaModule {
  readonly memory: WebAssembly.Memory;
  readonly __indirect_function_table: WebAssembly.Table;
  readonly __stack_pointer: WebAssembly.Global<'i32'>;
  __wasm_call_ctors(): void;
  create(exchange: number, bytes: number): number;
  prepare(bytes: number): number;
  compile(bytes: number): number;
  load(bytes: number): number;
  load_library(bytes: number): number;
  debug(bytes: number): number;
  run(): number;
  fault(): void;
  grow(bytes: number): number;
}

/** What a script can call. The functions write their result, and return whether it is an error for `redis.call`. */
export interface LuaHost {
  /** Runs a command. */
  call(args: readonly Uint8Array[], result: LuaWriter): boolean;
  /** Runs another function for the prelude. */
  ask(name: string, args: readonly Uint8Array[], result: LuaWriter): void;
  readonly debugger?: LuaDebugger;
}

/** See `lua/debug.c`. */
export interface LuaDebugger {
  /** The code that inspects the script. */
  readonly source: Uint8Array;
  /** The seed of `math.random`. */
  readonly seed: number;
  /** Returns whether the script is inspected before this line. May throw to end the script. */
  beginLine(line: number): boolean;
}

export interface LuaSource {
  readonly source: Uint8Array;
  /** Whether the source is a library. Then the last argument is the name of the function: see `functionPrelude`. */
  readonly isLibrary?: boolean;
  /** The digest of the source. */
  readonly sha: string;
  /** The name of the script in errors. */
  readonly name: string;
}

/** What a script gets as `KEYS` and `ARGV`. */
export interface LuaInput {
  readonly keys: readonly Uint8Array[];
  readonly args: readonly Uint8Array[];
}

/** Memory for the arguments and replies of calls. It is a part of the stack that the interpreter does not use. */
const exchangeBytes = 262_144;
/** Limit for the arguments of one call. Each is copied, and thousands of them can be the same long string. */
const mostArgumentBytes = 67_108_864;
/** The allocator writes a header behind the highest allocation. */
const headerBytes = 64;
/** The fields of `shared` in `lua/host.c`, in words. */
const shared = { room: 1, roomBytes: 2, given: 3, top: 4 } as const;
/** `LUA_ERRRUN`: the prelude has explained the error, as a place, a line break and a text. */
const explained = 2;
/** `LUA_ERRMEM`. */
const outOfMemory = 4;

/** The host while a library is loaded to call one of its functions. The code of the library then has no effect. */
const silentHost: LuaHost = {
  call: () => {
    throw new Error('a library has run a command');
  },
  ask: (_, __, result) => void result.reply(undefined),
};

/** Thrown through the interpreter for errors of Lua. */
const luaError = Symbol('an error of Lua');

/** It is thrown and not returned, so that the writes of the script are not applied. */
function tooMuchMemory(): DcacheError {
  return new DcacheError('too-large', 'the script takes too much memory; nothing was done');
}

let compiled: WebAssembly.Module | undefined;

/** The folder `lua` is beside `src`, because the file needs no build. */
function loadModule(): WebAssembly.Module {
  compiled ??= new WebAssembly.Module(readFileSync(new URL('../../../../lua/lua.wasm', import.meta.url)));
  return compiled;
}

/** The address of the first variable, which `scripts/build-lua.mjs` has noted. */
function variablesOf(module: WebAssembly.Module): number {
  return Number(Buffer.from(WebAssembly.Module.customSections(module, 'variables')[0]!).toString());
}

/**
 * Lua 5.1, the version of Redis, in WebAssembly. Before each script, the memory is restored to the same state. So no
 * script sees data of another one, and an interrupted script leaves nothing behind.
 */
export class LuaMachine {
  readonly #lua: LuaModule;
  readonly #image: LuaImage;
  readonly #writer = new LuaWriter();
  readonly #copies = new Copies();
  /** The functions that Lua calls in protected mode, by their address. */
  readonly #protected: ((state: number, data: number) => void)[] = [];
  readonly #stackTop: number;
  readonly #firstBytes: number;
  /** The address of `shared`, in words. */
  readonly #shared: number;
  #bytes = new Uint8Array();
  #words = new Uint32Array();
  #host: LuaHost | undefined;
  #look: () => void = () => {};
  /** The host has thrown an exception, which `run` passes on unchanged. */
  #hasFailed = false;

  constructor() {
    const imports = {
      attempt: (run: number, state: number, data: number) => this.#attempt(run, state, data),
      fail: () => {
        throw luaError;
      },
      answer: (count: number, isCommand: number) => {
        this.#hasFailed = true;
        const isError = this.#answer(count, isCommand);
        this.#hasFailed = false;
        return isError;
      },
      line: (line: number) => {
        this.#hasFailed = true;
        const isInspected = this.#host!.debugger!.beginLine(line);
        this.#hasFailed = false;
        return Number(isInspected);
      },
      look: () => {
        try {
          this.#look();
        } catch (error) {
          // The stack can be full at any place of the interpreter.
          this.#hasFailed = !(error instanceof RangeError);
          throw error;
        }
      },
    };
    // The library of C imports functions for files, which do not exist here. 8 is EBADF.
    const files = new Proxy({}, { get: () => () => 8 });
    const { exports } = new WebAssembly.Instance(loadModule(), { host: imports, wasi_snapshot_preview1: files });
    const lua = exports as unknown as LuaModule;
    this.#lua = lua;
    lua.__wasm_call_ctors();
    // The stack and the constants lie before the variables and the heap, and are not restored.
    const stackEnd = lua.__stack_pointer.value;
    this.#stackTop = stackEnd - exchangeBytes;
    lua.__stack_pointer.value = this.#stackTop;
    this.#shared = lua.create(this.#stackTop, exchangeBytes) >>> 2;
    if (lua.prepare(this.#pass(Buffer.from(prelude))) !== 0) throw new Error(this.#fault());
    this.#view();
    this.#firstBytes = this.#bytes.length;
    this.#image = new LuaImage(this.#bytes, variablesOf(loadModule()), this.#top());
  }

  /** Whether a script has enlarged the memory. WebAssembly cannot reduce it, so a new interpreter is needed. */
  get isWorn(): boolean {
    return this.#bytes.length !== this.#firstBytes;
  }

  /** The memory that is kept between scripts. */
  get bytes(): number {
    return this.#image.bytes;
  }

  /** Compiles a script without running it. Throws a `RespError` that describes the syntax error. `look`: see `run`. */
  check(source: Uint8Array, look: () => void): void {
    this.#begin();
    this.#look = look;
    this.#image.restore(this.#bytes);
    this.#compile(source);
  }

  /**
   * Runs a script. Errors of the script are returned as replies. `look` is called regularly, and may throw to end the
   * script; errors of `look` and `host` and a lack of memory are thrown. Throws a `RespError` if the source does not compile, or if the library
   * cannot be loaded.
   */
  run(script: LuaSource, { keys, args }: LuaInput, host: LuaHost, look: () => void): RespReply {
    const { name } = script;
    this.#begin();
    this.#look = look;
    let status: number;
    try {
      this.#prepare(script, args, host);
      this.#host = host;
      if (host.debugger) this.#checkCompiled(this.#lua.debug(this.#pass(host.debugger.source)));
      const writer = this.#writer.begin().word(host.debugger?.seed ?? randomInt(2 ** 31 - 1));
      this.#pass(writer.strings(keys).strings(args).buffer, writer.length);
      status = this.#lua.run();
    } catch (error) {
      if (this.#hasFailed || !(error instanceof WebAssembly.RuntimeError || error instanceof RangeError)) throw error;
      throw tooMuchMemory();
    } finally {
      this.#host = undefined;
    }
    if (status === outOfMemory) throw tooMuchMemory();
    if (status === 0) return readResult(this.#given());
    const { text, place = '@user_script:1' } = this.#explained(status);
    return new RespError(`${text} script: ${name}, on ${place}.`);
  }

  /** Restores the memory in which the script is compiled, or compiles it. */
  #prepare({ source, sha, isLibrary }: LuaSource, args: LuaInput['args'], host: LuaHost): void {
    // The same text can be a script and a library.
    const id = isLibrary ? `library ${sha}` : sha;
    if (this.#image.restoreCompiled(this.#bytes, id)) return;
    if (isLibrary) {
      // Without the name of a function, a client loads the library with FUNCTION LOAD.
      this.#host = args.at(-1)!.length === 0 ? host : silentHost;
      const status = this.#lua.load_library(this.#pass(source));
      if (status !== 0) throw new RespError(this.#explained(status).text);
    } else {
      this.#compile(source);
      const bytecode = this.#given();
      this.#image.restore(this.#bytes);
      this.#checkCompiled(this.#lua.load(this.#pass(bytecode)));
    }
    this.#view();
    this.#image.compiled(this.#bytes, id, this.#top());
  }

  #explained(status: number): { readonly text: string; readonly place?: string } {
    const text = this.#fault();
    const end = status === explained ? text.indexOf('\n') : -1;
    return end === -1 ? { text: `ERR ${text}` } : { text: text.slice(end + 1), place: text.slice(0, end) };
  }

  #begin(): void {
    this.#view();
    this.#lua.__stack_pointer.value = this.#stackTop;
    this.#hasFailed = false;
  }

  #compile(source: Uint8Array): void {
    if (source[0] === 0x1b) throw new RespError('ERR Error compiling script (new function): bytecode is not allowed');
    this.#checkCompiled(this.#lua.compile(this.#pass(source)));
  }

  #checkCompiled(status: number): void {
    if (status !== 0) throw new RespError(`ERR Error compiling script (new function): ${this.#fault()}`);
  }

  /** Implements protected calls. Returns 0, or 1 after an error. */
  #attempt(run: number, state: number, data: number): number {
    const { __indirect_function_table: functions, __stack_pointer: stack } = this.#lua;
    const top = stack.value;
    this.#protected[run] ??= functions.get(run);
    try {
      this.#protected[run]!(state, data);
      return 0;
    } catch (error) {
      // A script may catch only errors of Lua. A full stack can interrupt the allocator or the collector, and leave the heap invalid.
      if (error !== luaError) throw error;
      stack.value = top;
      return 1;
    }
  }

  /** Handles a call from a script. */
  #answer(count: number, isCommand: number): number {
    this.#view();
    const args = new Array<Uint8Array>(count);
    const first = this.#words[this.#shared + shared.given]! >>> 2;
    for (let n = 0, bytes = 0; n < count; n++) {
      bytes += this.#words[first + 2 * n + 1]!;
      if (bytes > mostArgumentBytes) throw tooMuchMemory();
      args[n] = this.#copy(first + 2 * n);
    }
    const result = this.#writer.begin();
    let isError = false;
    if (isCommand) isError = this.#host!.call(args, result);
    else this.#host!.ask(textOf(args[0]!), args.slice(1), result);
    this.#pass(result.buffer, result.length);
    return Number(isError);
  }

  /** Copies bytes into the room, from which the interpreter reads. Returns their number. */
  #pass(bytes: Uint8Array, length: number = bytes.length): number {
    this.#view();
    if (length > this.#words[this.#shared + shared.roomBytes]!) {
      if (!this.#lua.grow(2 * length)) throw tooMuchMemory();
      this.#view();
    }
    copyBytes(bytes, 0, this.#bytes, this.#words[this.#shared + shared.room]!, length);
    return length;
  }

  /** Renews the views of the memory, which become empty when it grows. */
  #view(): void {
    if (this.#bytes.length > 0) return;
    const { buffer } = this.#lua.memory;
    this.#bytes = new Uint8Array(buffer);
    this.#words = new Uint32Array(buffer);
  }

  #top(): number {
    return this.#words[this.#shared + shared.top]! + headerBytes;
  }

  /** The message on the stack of Lua. */
  #fault(): string {
    this.#lua.fault();
    return textOf(this.#given());
  }

  #given(): Uint8Array {
    this.#view();
    return this.#copy(this.#words[this.#shared + shared.given]! >>> 2);
  }

  /** Copies the string whose address and length are at this place. */
  #copy(at: number): Uint8Array {
    const start = this.#words[at]!;
    return this.#copies.take(this.#bytes, start, start + this.#words[at + 1]!);
  }
}
