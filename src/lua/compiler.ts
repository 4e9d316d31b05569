import { type State, Status } from './c-api.ts';
import { LuaError } from './errors.ts';
import { bytesAt, textOf } from './strings.ts';
import type { Vm } from './vm.ts';

/** The first byte of precompiled Lua code. */
const bytecodeMark = 0x1b;

const compileError = (reason: string): LuaError =>
  new LuaError('invalid', `ERR Error compiling script (new function): ${reason}`);

/**
 * Compiles source to bytecode, and loads it. Compiling leaves a lot of garbage, and all used memory is copied before
 * each run, so callers load the bytecode into a clean state. Compile and load failures throw a `LuaError`.
 */
export class Compiler {
  readonly #vm: Vm;
  readonly #dumpWriterAddress: number;

  constructor(vm: Vm) {
    this.#vm = vm;
    // `lua_dump` passes the bytecode to this `lua_Writer` in pieces. It returns 0 for success, and ignores its fourth
    // parameter.
    const run = (_: State, from: number, count: number): number => {
      vm.output.addRange(from, count);
      return 0;
    };
    this.#dumpWriterAddress = vm.registerCallback({ run, parameters: 4, hasResult: true });
  }

  /** Returns the bytecode for `source`. Leaves the compiled function on the stack. */
  compile(L: State, source: Uint8Array, name: string): Uint8Array {
    const vm = this.#vm;
    if (source[0] === bytecodeMark) throw compileError('bytecode is not allowed');
    this.load(L, source, name);
    const output = vm.output.clear();
    vm.c.lua_dump(L, this.#dumpWriterAddress, 0);
    return vm.bytes.slice(output.start, output.end);
  }

  /** Loads source or bytecode, and pushes the resulting function. */
  load(L: State, code: Uint8Array, name: string): void {
    const vm = this.#vm;
    this.checkStatus(L, vm.c.luaL_loadbuffer(L, vm.output.set(code), code.length, vm.intern(name)));
  }

  /** Throws the error on top of the stack as a compile error, unless `status` reports success. */
  checkStatus(L: State, status: number): void {
    if (status !== Status.ok) throw compileError(this.errorMessage(L));
  }

  /** The error on top of the stack. */
  errorMessage(L: State): string {
    const vm = this.#vm;
    return vm.c.lua_tolstring(L, -1, /* lengthPointer */ 0) ? textOf(bytesAt(vm, vm.slot(L, -1))) : '';
  }
}
