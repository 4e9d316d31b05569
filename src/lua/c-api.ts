/** The address of a `lua_State`: Lua's main thread or a coroutine. */
export type State = number;
/** A `lua_CFunction`. Returns the number of its results. */
export type LuaFunction = (L: State) => number;

export const LuaType = { nil: 0, boolean: 1, number: 3, string: 4, table: 5, userdata: 7 } as const;
export const Status = { ok: 0, runtimeError: 2, outOfMemory: 4 } as const;
/** Pseudo-indices. */
export const Index = { registry: -10_000, globals: -10_002, firstUpvalue: -10_003 } as const;
/** Operations of `lua_gc`. */
export const Collector = { stop: 0, collect: 2 } as const;
/** `LUA_MASKLINE`, the `lua_sethook` mask for line events. */
export const lineHook = 4;

/** The module's exports, mostly described in section 3 of the Lua 5.1 manual. Strings and functions are addresses. */
export interface CApi {
  readonly memory: WebAssembly.Memory;
  readonly __indirect_function_table: WebAssembly.Table;
  __wasm_call_ctors(): void;
  stackSave(): number;
  stackRestore(top: number): void;
  setThrew(hasThrown: number, value: number): void;
  malloc(bytes: number): number;
  free(address: number): void;

  luaopen_base(L: State): number;
  luaopen_debug(L: State): number;
  luaopen_math(L: State): number;
  luaopen_string(L: State): number;
  luaopen_table(L: State): number;

  lua_call(L: State, args: number, results: number): void;
  lua_checkstack(L: State, slots: number): number;
  lua_concat(L: State, count: number): void;
  lua_createtable(L: State, items: number, fields: number): void;
  lua_dump(L: State, writer: number, data: number): number;
  lua_error(L: State): never;
  lua_gc(L: State, what: number, data: number): number;
  lua_getfield(L: State, index: number, name: number): void;
  lua_getinfo(L: State, what: number, event: number): number;
  lua_insert(L: State, index: number): void;
  lua_newuserdata(L: State, bytes: number): number;
  lua_next(L: State, index: number): number;
  lua_pcall(L: State, args: number, results: number, handler: number): number;
  lua_pushcclosure(L: State, run: number, upvalues: number): void;
  lua_pushlstring(L: State, text: number, length: number): void;
  lua_pushnil(L: State): void;
  lua_pushstring(L: State, text: number): void;
  lua_pushvalue(L: State, index: number): void;
  lua_rawget(L: State, index: number): void;
  lua_rawgeti(L: State, index: number, key: number): void;
  lua_rawset(L: State, index: number): void;
  lua_rawseti(L: State, index: number, key: number): void;
  lua_setfield(L: State, index: number, name: number): void;
  lua_sethook(L: State, hook: number, mask: number, count: number): number;
  lua_settop(L: State, index: number): void;
  lua_toboolean(L: State, index: number): number;
  lua_tocfunction(L: State, index: number): number;
  lua_tolstring(L: State, index: number, length: number): number;
  lua_tonumber(L: State, index: number): number;
  lua_touserdata(L: State, index: number): number;
  lua_type(L: State, index: number): number;

  luaL_argerror(L: State, index: number, text: number): never;
  luaL_checkinteger(L: State, index: number): number;
  luaL_checklstring(L: State, index: number, length: number): number;
  luaL_checknumber(L: State, index: number): number;
  luaL_checkstack(L: State, slots: number, text: number): void;
  luaL_loadbuffer(L: State, text: number, length: number, name: number): number;
  luaL_newstate(): State;
  luaL_optinteger(L: State, index: number, otherwise: number): number;
  luaL_where(L: State, level: number): void;
}
