/* The hook of the debugger. Only a script that is debugged has it. */
#include <string.h>
#include "host.h"

/* Called before each line of the script. Returns 1 if the debugger has requests at this place. */
IMPORT("line") int host_line(int line);

static void on_line(lua_State *L, lua_Debug *event) {
  /* Lua calls no hook during a hook, except in a coroutine. */
  static int is_inspecting;
  if (is_inspecting || !lua_getinfo(L, "S", event) || strcmp(event->source, "@user_script")) return;
  if (!host_line(event->currentline)) return;
  is_inspecting = 1;
  lua_getfield(L, LUA_REGISTRYINDEX, "inspect");
  if (lua_pcall(L, 0, 0, 0)) lua_pop(L, 1);
  is_inspecting = 0;
}

int attach_inspector(lua_State *L, const char *text, size_t bytes, lua_CFunction ask) {
  int status = luaL_loadbuffer(L, text, bytes, "=redis");
  if (status) return status;
  lua_pushcfunction(L, ask);
  lua_getfield(L, LUA_REGISTRYINDEX, "_LOADED");
  if ((status = lua_pcall(L, 2, 1, 0))) return status;
  lua_setfield(L, LUA_REGISTRYINDEX, "inspect");
  /* Coroutines inherit it. */
  lua_sethook(L, on_line, LUA_MASKLINE, 0);
  return 0;
}
