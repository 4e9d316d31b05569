import { LuaType, type State } from '../c-api.js';
import { toLong } from '../number-text.js';
import type { Vm } from '../vm.js';
import { defineLibrary, type Library } from './library.js';
import { Packer } from './msgpack-pack.js';
import { Unpacker } from './msgpack-unpack.js';

/** Redis's `cmsgpack` library, written from the MessagePack specification. */
export function msgpackLibrary(vm: Vm): Library {
  const packer = new Packer(vm);
  const unpacker = new Unpacker(vm);
  const longArgument = (L: State, index: number): number => Number(toLong(vm.c.luaL_checknumber(L, index)));
  const offsetArgument = (L: State, index: number): number =>
    vm.c.lua_type(L, index) <= LuaType.nil ? 0 : longArgument(L, index);
  return defineLibrary(vm, 'cmsgpack', {
    pack: (L) => packer.pack(L),
    unpack: (L) => unpacker.unpack(L, /* limit (none) */ 0, /* offset */ 0),
    unpack_one: (L) => unpacker.unpack(L, /* limit */ 1, offsetArgument(L, 2)),
    unpack_limit: (L) => unpacker.unpack(L, longArgument(L, 2), offsetArgument(L, 3)),
  });
}
