import { LuaType, type State } from '../c-api.ts';
import { toLong } from '../number-text.ts';
import type { Vm } from '../vm.ts';
import { defineLibrary, type Library } from './library.ts';
import { Packer } from './msgpack-pack.ts';
import { Unpacker } from './msgpack-unpack.ts';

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
