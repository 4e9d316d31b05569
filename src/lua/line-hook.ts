import { Index, lineHook, type State, Status } from './c-api.ts';
import type { HostCalls } from './calls.ts';
import { offsets } from './layout.ts';
import type { Vm } from './vm.ts';

export const scriptName = '@user_script';

/** Lets the debugger inspect a script before each line. The hook is installed only while debugging. */
export class LineHook {
  readonly #vm: Vm;
  readonly #calls: HostCalls;
  readonly #address: number;
  /** Prevents reentry. Lua disables hooks within a hook, but not in coroutines. */
  #isInspecting = false;

  constructor(vm: Vm, calls: HostCalls) {
    this.#vm = vm;
    this.#calls = calls;
    const run = (L: State, event: number): void => this.#onLine(L, event);
    this.#address = vm.registerCallback({ run, parameters: 2, hasResult: false });
  }

  /**
   * Runs the debugger code on top of the stack, passing it the function at `hostFunctionAddress`, and sets the hook.
   * Returns a status.
   */
  attach(L: State, hostFunctionAddress: number): number {
    const vm = this.#vm;
    const { c } = vm;
    this.#isInspecting = false;
    c.lua_pushcclosure(L, hostFunctionAddress, /* upvalues */ 0);
    c.lua_getfield(L, Index.registry, vm.intern('_LOADED'));
    const status = c.lua_pcall(L, /* args */ 2, /* results */ 1, /* handler */ 0);
    if (status !== Status.ok) return status;
    c.lua_setfield(L, Index.registry, vm.intern('inspect'));
    // Coroutines inherit the hook.
    c.lua_sethook(L, this.#address, lineHook, 0);
    return status;
  }

  /** Runs before each line. `event` is the address of a `lua_Debug`, whose source fields the option `S` fills in. */
  #onLine(L: State, event: number): void {
    const vm = this.#vm;
    const { c } = vm;
    if (this.#isInspecting || !c.lua_getinfo(L, vm.intern('S'), event)) return;
    // Stop only in the user's script, not in the prelude or the debugger's own code.
    if (vm.latin1(vm.word(event + offsets.debug.source), scriptName.length + 1) !== `${scriptName}\0`) return;
    const calls = this.#calls;
    // The flag stays set if the debugger throws, which marks the exception as the host's rather than the interpreter's.
    calls.isInHost = true;
    const shouldInspect = calls.host!.debugger!.beginLine(vm.word(event + offsets.debug.line));
    calls.isInHost = false;
    if (!shouldInspect) return;
    this.#isInspecting = true;
    c.lua_getfield(L, Index.registry, vm.intern('inspect'));
    // Discard any error from the debugger's code, so that it does not end the script.
    if (c.lua_pcall(L, /* args */ 0, /* results */ 0, /* handler */ 0) !== Status.ok) vm.pop(L, 1);
    this.#isInspecting = false;
  }
}
