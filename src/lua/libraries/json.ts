import { Index, type LuaFunction, type State } from '../c-api.ts';
import type { Vm } from '../vm.ts';
import { JsonDecoder } from './json-decode.ts';
import { JsonEncoder } from './json-encode.ts';
import { defaultSettings, settingFunctions } from './json-settings.ts';
import type { Library } from './library.ts';

/** Redis's `cjson` library (RFC 8259). `cjson.null` is a userdata, which is also in the registry. */
export function jsonLibrary(vm: Vm): Library {
  const encoder = new JsonEncoder(vm);
  const decoder = new JsonDecoder(vm);
  const nullName = vm.intern('null');
  const withOneArgument =
    (run: LuaFunction): LuaFunction =>
    (L) =>
      vm.stackSize(L) === 1 ? run(L) : vm.failArgument(L, 1, 'expected 1 argument');
  /** Pushes the library with the default settings. */
  const create = (L: State): number => {
    const { c } = vm;
    c.lua_createtable(L, 0, 0);
    const settings = c.lua_newuserdata(L, 4 * defaultSettings.length);
    vm.words.set(defaultSettings, settings >> 2);
    // Each function gets the settings userdata as its upvalue, and is stored in the table below it on the stack.
    for (const [name, address] of functions) {
      c.lua_pushvalue(L, -1);
      c.lua_pushcclosure(L, address, 1);
      c.lua_setfield(L, -3, name);
    }
    vm.pop(L, 1);
    c.lua_getfield(L, Index.registry, nullName);
    c.lua_setfield(L, -2, nullName);
    return 1;
  };
  const functions = Object.entries({
    encode: withOneArgument((L) => encoder.encode(L)),
    decode: withOneArgument((L) => decoder.decode(L)),
    new: create,
    ...settingFunctions(vm),
  }).map(([name, run]) => [vm.intern(name), vm.registerCallback(run)] as const);
  return (L) => {
    vm.c.lua_newuserdata(L, 0);
    vm.c.lua_setfield(L, Index.registry, nullName);
    create(L);
    vm.c.lua_setfield(L, Index.globals, vm.intern('cjson'));
  };
}
