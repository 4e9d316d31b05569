import { formatDouble, hostLimits } from '#base';
import { Index, LuaType, type State } from './c-api.ts';
import { outOfMemoryError } from './errors.ts';
import type { LuaHost } from './host.ts';
import { asciiBytes, bytesAt, setError, textOf } from './strings.ts';
import { fullFuel, type Vm } from './vm.ts';
import { Kind, LuaWriter } from './writer.ts';

/** Limits for the arguments of one call. Each is copied, and thousands of them can be the same long string. */
const maxArguments = 8_000;
const maxArgumentBytes = hostLimits().request.luaCallBytes;
/**
 * The fuel (work budget between time checks) that a host call uses. A call can be slow, but checking the clock after
 * every call would slow down short scripts.
 */
const callFuel = fullFuel / 4;

export type CallTarget = 'command' | 'function';

/** Forwards a script's calls to the host, and returns the host's results to the script. */
export class HostCalls {
  /** The host of the running script. */
  host: LuaHost | undefined;
  /** True while host code runs, so that its exceptions can be told apart from interpreter failures. */
  isInHost = false;
  readonly #vm: Vm;
  readonly #writer = new LuaWriter();
  /** The addresses of constant C strings. */
  readonly #names: Readonly<Record<'ok' | 'err' | 'null' | 'tooDeep', number>>;
  /** The address of the next value to push. */
  #at = 0;

  constructor(vm: Vm) {
    this.#vm = vm;
    const tooDeep = vm.intern('a reply is nested too deep');
    this.#names = { ok: vm.intern('ok'), err: vm.intern('err'), null: vm.intern('null'), tooDeep };
  }

  /**
   * Calls the host, replacing the arguments on the stack with its result. Returns whether that is an error. The first
   * argument names a Redis command or a host function such as `sha1`, depending on `target`.
   */
  callHost(L: State, target: CallTarget): boolean {
    const vm = this.#vm;
    const args = this.#readArguments(L);
    if (typeof args === 'string') {
      setError(vm, L, args);
      return true;
    }
    const result = this.#writer.begin();
    let isError = false;
    // The flag deliberately stays set if the host throws. `LuaMachine` resets it after the run.
    this.isInHost = true;
    if (target === 'command') isError = this.host!.call(args, result);
    else this.host!.callFunction(textOf(args[0]!), args.slice(1), result);
    this.isInHost = false;
    // Copy the encoded result into the module's memory, where the C API can read its strings.
    this.#at = vm.output.set(result.buffer, result.length);
    vm.spendFuel(callFuel);
    vm.pop(L, args.length);
    this.#pushValue(L);
    return isError;
  }

  /** Copies the arguments from the Lua stack. Returns an error message if they are invalid. */
  #readArguments(L: State): Uint8Array[] | string {
    const vm = this.#vm;
    const count = vm.stackSize(L);
    if (count === 0) return 'ERR Please specify at least one argument for this redis lib call';
    if (count > maxArguments) return 'ERR too many arguments';
    const args = new Array<Uint8Array>(count);
    let stringBytes = 0;
    for (let i = 0; i < count; i++) {
      const slot = vm.slot(L, i + 1);
      const type = vm.typeAt(slot);
      if (type === LuaType.string) {
        stringBytes += vm.lengthAt(slot);
        if (stringBytes > maxArgumentBytes) throw outOfMemoryError();
        args[i] = bytesAt(vm, slot);
      } else if (type === LuaType.number) args[i] = asciiBytes(this.#numberText(L, vm.numberAt(slot)));
      else return 'ERR Lua redis lib command arguments must be strings or integers';
    }
    return args;
  }

  #numberText(L: State, number: number): string {
    // Only C can print the sign of NaN. Adding 0 converts -0 to 0.
    return Number.isNaN(number) ? this.#vm.numberText(L, number, /* digits */ 17) : formatDouble(number + 0);
  }

  /** Decodes one value written by `LuaWriter`, and pushes it. */
  #pushValue(L: State): void {
    const vm = this.#vm;
    const kind = vm.bytes[this.#at++];
    switch (kind) {
      case Kind.string:
        return this.#pushString(L);
      case Kind.number:
        return vm.pushNumber(L, vm.view.getFloat64(this.#consume(8), /* littleEndian */ true));
      case Kind.true:
      case Kind.false:
        return vm.pushBoolean(L, kind === Kind.true);
      case Kind.null:
        return vm.c.lua_getfield(L, Index.registry, this.#names.null);
      default:
        return this.#pushTable(L, kind);
    }
  }

  /** Decodes a status, error, list or table, and pushes it as a Lua table. */
  #pushTable(L: State, kind: number | undefined): void {
    const { c } = this.#vm;
    c.luaL_checkstack(L, /* slots */ 4, this.#names.tooDeep);
    if (kind === Kind.status || kind === Kind.error) {
      c.lua_createtable(L, 0, 1);
      this.#pushString(L);
      return c.lua_setfield(L, -2, kind === Kind.status ? this.#names.ok : this.#names.err);
    }
    const count = this.#readCount();
    const isList = kind === Kind.list;
    c.lua_createtable(L, isList ? count : 0, isList ? 0 : count);
    for (let position = 1; position <= count; position++) {
      this.#pushValue(L);
      if (isList) c.lua_rawseti(L, -2, position);
      else {
        this.#pushValue(L);
        c.lua_rawset(L, -3);
      }
    }
  }

  #pushString(L: State): void {
    const length = this.#readCount();
    this.#vm.c.lua_pushlstring(L, this.#consume(length), length);
  }

  #readCount(): number {
    return this.#vm.view.getInt32(this.#consume(4), /* littleEndian */ true);
  }

  /** Consumes `length` bytes of the encoded result, and returns their address. */
  #consume(length: number): number {
    this.#at += length;
    return this.#at - length;
  }
}
