import { Index, type LuaFunction, LuaType, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';

/** Opens a library in a state. It may leave values on the stack. */
export type Library = (L: State) => void;

/** Returns a library that adds `functions` to the global table `name`, creating the table if necessary. */
export function defineLibrary(vm: Vm, name: string, functions: Readonly<Record<string, LuaFunction>>): Library {
  const addresses = Object.entries(functions).map(
    ([field, run]) => [vm.intern(field), vm.registerCallback(run)] as const,
  );
  return (L) => {
    const { c } = vm;
    c.lua_getfield(L, Index.globals, vm.intern(name));
    if (c.lua_type(L, -1) === LuaType.nil) c.lua_createtable(L, 0, 0);
    for (const [field, address] of addresses) {
      c.lua_pushcclosure(L, address, 0);
      c.lua_setfield(L, -2, field);
    }
    c.lua_setfield(L, Index.globals, vm.intern(name));
  };
}

/**
 * Returns the key that `lua_next` left on the stack if it is a positive integer, and otherwise 0. Also counts the
 * iteration towards the script's time limit.
 */
export function readKeyPosition(vm: Vm, L: State): number {
  const slot = vm.slot(L, -2);
  const key = vm.typeAt(slot) === LuaType.number ? vm.numberAt(slot) : 0;
  vm.spendFuel(1);
  return key >= 1 && key === Math.floor(key) ? key : 0;
}
