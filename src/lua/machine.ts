import { Index, type State, Status } from './c-api.ts';
import { type CallTarget, HostCalls } from './calls.ts';
import { Compiler } from './compiler.ts';
import { LuaError, outOfMemoryError } from './errors.ts';
import { createState, prepareForSnapshot } from './first-state.ts';
import type { LuaConverters, LuaHost, LuaInput, LuaResult, LuaSource } from './host.ts';
import { LuaImage } from './image.ts';
import { bitLibrary } from './libraries/bit.ts';
import { jsonLibrary } from './libraries/json.ts';
import { defineLibrary } from './libraries/library.ts';
import { msgpackLibrary } from './libraries/msgpack.ts';
import { Rand48, randomLibrary } from './libraries/random.ts';
import { LineHook, scriptName } from './line-hook.ts';
import { prelude, type RedisVersion } from './prelude.ts';
import { ResultReader } from './result.ts';
import { Vm } from './vm.ts';

export interface LuaOptions<Typed> extends RedisVersion {
  /** Converts tables such as `{ err = … }` that a script returns. */
  readonly typed: LuaConverters<Typed>;
  /**
   * Whether to cache a script separately, so that it cannot evict ordinary scripts. By default, no script is a guest.
   */
  readonly isGuest?: (script: LuaSource) => boolean;
}

/** The host used when a library is reloaded to call one of its functions. It suppresses the library's side effects. */
const silentHost: LuaHost = {
  call: () => {
    throw new Error('a library must not run commands while it is loading');
  },
  callFunction: (_, __, result) => void result.boolean(false),
};

/** The stack index of the error handler, which the prelude leaves on the stack. */
const errorHandlerIndex = 1;

/**
 * Runs scripts in Lua 5.1, the version that Redis uses. Memory is restored to the same state before each script, so
 * scripts cannot see each other's data, and an interrupted script leaves nothing behind.
 */
export class LuaMachine<Typed> {
  readonly #options: LuaOptions<Typed>;
  readonly #vm = new Vm();
  readonly #calls = new HostCalls(this.#vm);
  readonly #compiler = new Compiler(this.#vm);
  readonly #hook = new LineHook(this.#vm, this.#calls);
  readonly #random = new Rand48();
  readonly #names = { keys: this.#vm.intern('KEYS'), args: this.#vm.intern('ARGV') };
  readonly #reader: ResultReader<Typed>;
  readonly #image: LuaImage;
  readonly #state: State;
  /** The C function pointer through which the debugger's code calls `LuaHost.callFunction`. */
  readonly #hostFunctionAddress: number;
  /** The input and result of `#main`. They are fields because Lua calls that method, and can pass only its state. */
  #input: LuaInput | undefined;
  #result: LuaResult<Typed>;

  constructor(options: LuaOptions<Typed>) {
    const vm = this.#vm;
    const calls = this.#calls;
    vm.dataBytes = () => calls.host?.dataBytes?.() ?? 0;
    const hostCallback = (target: CallTarget) => (L: State) => {
      calls.callHost(L, target);
      return 1;
    };
    // `redis.call` raises an error reply, whereas `redis.pcall` returns it.
    const call = (L: State): number => {
      const isError = calls.callHost(L, 'command');
      return isError ? vm.c.lua_error(L) : 1;
    };
    const host = defineLibrary(vm, 'host', { call, pcall: hostCallback('command'), ask: hostCallback('function') });
    const libraries = [bitLibrary(vm), jsonLibrary(vm), msgpackLibrary(vm), randomLibrary(vm, this.#random), host];
    const main = vm.registerCallback((L) => this.#main(L));
    this.#options = options;
    this.#hostFunctionAddress = vm.registerCallback(hostCallback('function'));
    this.#reader = new ResultReader(vm, options.typed);
    this.#state = createState(vm, this.#compiler, libraries, prelude(options));
    // Leave `#main` on the stack, so that it is part of the image that every run starts from.
    vm.c.lua_pushcclosure(this.#state, main, /* upvalues */ 0);
    prepareForSnapshot(vm, this.#state);
    this.#image = new LuaImage(vm.bytes, Vm.imageStart, vm.heapEnd);
  }

  /** The size of the memory images retained between scripts. */
  get bytes(): number {
    return this.#image.bytes;
  }

  /** Compiles a script without running it. Throws the same errors as `run`. */
  check(source: Uint8Array, poll: () => void): void {
    this.#vm.poll = poll;
    try {
      this.#restore();
      this.#compiler.compile(this.#state, source, scriptName);
    } catch (error) {
      throw this.#translateError(error);
    } finally {
      this.#cleanUp();
    }
  }

  /**
   * Runs a script. Errors raised by the script are returned as an `err` result. `poll` is called periodically, and may
   * throw to abort the script. Throws a `LuaError`, or any exception from `poll` or `host`.
   */
  run(script: LuaSource, input: LuaInput, host: LuaHost, poll: () => void): LuaResult<Typed> {
    const vm = this.#vm;
    const L = this.#state;
    vm.poll = poll;
    try {
      this.#prepare(script, input, host);
      this.#calls.host = host;
      this.#input = input;
      this.#random.seed(host.debugger?.seed);
      if (host.debugger) {
        this.#compiler.load(L, host.debugger.source, '=redis');
        this.#compiler.checkStatus(L, this.#hook.attach(L, this.#hostFunctionAddress));
      }
      // The stack holds the error handler, `#main` and the script. Call `#main` with the script as its argument.
      const status = vm.c.lua_pcall(L, /* args */ 1, /* results */ 0, errorHandlerIndex);
      if (status === Status.ok) return this.#result;
      if (status === Status.outOfMemory) throw outOfMemoryError();
      const { text, location = `${scriptName}:1` } = this.#parseError(status);
      return this.#options.typed.err(`${text} script: ${script.name}, on ${location}.`);
    } catch (error) {
      throw this.#translateError(error);
    } finally {
      this.#cleanUp();
    }
  }

  /** Converts an overflow of the WebAssembly or Node.js stack to a memory error, unless it came from the host. */
  #translateError(error: unknown): unknown {
    const isOverflow = error instanceof WebAssembly.RuntimeError || error instanceof RangeError;
    return isOverflow && !this.#calls.isInHost ? outOfMemoryError() : error;
  }

  /** Drops the references to the finished run, and frees the module's memory if the script made it grow. */
  #cleanUp(): void {
    this.#calls.host = undefined;
    this.#input = undefined;
    this.#result = undefined;
    this.#calls.isInHost = false;
    if (this.#vm.hasGrown) this.#vm.replaceInstance();
  }

  /** Restores the image with script `id` compiled. If that is not cached, restores the base image and returns false. */
  #restore(id?: string): boolean {
    const vm = this.#vm;
    const isCached = this.#image.restore(vm.bytes, id);
    vm.restoreVariables();
    vm.resetForRun();
    return isCached;
  }

  /** Restores or compiles a script, leaving its function on top of the stack. */
  #prepare(script: LuaSource, { args }: LuaInput, host: LuaHost): void {
    const { source, sha, isLibrary } = script;
    const vm = this.#vm;
    const L = this.#state;
    // The same source can be loaded both as a script and as a library.
    const id = isLibrary ? `library ${sha}` : sha;
    const isCached = this.#restore(id);
    if (isCached) return;
    if (isLibrary) {
      // An empty function name means that a client is running FUNCTION LOAD.
      this.#calls.host = args.at(-1)!.length === 0 ? host : silentHost;
      // Call the loader from `functionPrelude`, which runs the library and returns its dispatcher.
      vm.c.lua_getfield(L, Index.registry, vm.intern('library'));
      vm.c.lua_pushlstring(L, vm.output.set(source), source.length);
      const status = vm.c.lua_pcall(L, /* args */ 1, /* results */ 1, errorHandlerIndex);
      if (status !== Status.ok) throw new LuaError('invalid', this.#parseError(status).text);
    } else {
      // Restore the memory between compiling and loading, so that the cached image has none of the compiler's garbage.
      const bytecode = this.#compiler.compile(L, source, scriptName);
      this.#restore();
      this.#compiler.load(L, bytecode, scriptName);
    }
    prepareForSnapshot(vm, L);
    // The state must fit into the memory of a new instance.
    if (vm.heapEnd <= vm.initialBytes)
      this.#image.offer(vm.bytes, id, vm.heapEnd, this.#options.isGuest?.(script) ?? false);
  }

  /** Parses the error handler's output: a source location, a newline and the message. */
  #parseError(status: number): { readonly text: string; readonly location?: string } {
    const text = this.#compiler.errorMessage(this.#state);
    const end = status === Status.runtimeError ? text.indexOf('\n') : -1;
    return end === -1 ? { text: `ERR ${text}` } : { text: text.slice(end + 1), location: text.slice(0, end) };
  }

  /** Sets KEYS and ARGV, calls the script passed as its argument, and reads the result. Runs in protected mode. */
  #main(L: State): number {
    this.#setStrings(L, this.#names.keys, this.#input!.keys);
    this.#setStrings(L, this.#names.args, this.#input!.args);
    this.#vm.c.lua_call(L, /* args */ 0, /* results */ 1);
    this.#result = this.#reader.read(L);
    return 0;
  }

  /** Sets a global variable to an array of strings. `name` is the address of the variable's name. */
  #setStrings(L: State, name: number, strings: readonly Uint8Array[]): void {
    const { c, output } = this.#vm;
    c.lua_pushstring(L, name);
    c.lua_createtable(L, strings.length, 0);
    for (let at = 0; at < strings.length; at++) {
      c.lua_pushlstring(L, output.set(strings[at]!), strings[at]!.length);
      c.lua_rawseti(L, -2, at + 1);
    }
    c.lua_rawset(L, Index.globals);
  }
}
