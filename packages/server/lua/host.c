/*
 * Lua 5.1 for the scripts of Redis clients: the functions that `LuaMachine` calls, and those of scripts that call it.
 *
 * Values cross the border in binary, in a buffer named `room`. Each begins with a letter; lengths and counts are u32 and
 * numbers are doubles, in little-endian order:
 *
 *   $ length bytes     string                    : double      number
 *   + length bytes     { ok = string }           - length bytes     { err = string }
 *   * count items      list                      % count pairs      table, or a map that a script returns
 *   T F                booleans                  0           cjson.null, or nil that a script returns
 *
 * A script returns the types of RESP3, too: , double   ~ count items   ( length bytes   = length bytes
 */
#include <stdlib.h>
#include <string.h>
#include "host.h"
#include "ldo.h"
#include "lstate.h"
#include "lstring.h"
#include "lualib.h"

/* Runs a command or another function. Its reply is then in `room`. Returns 1 if it is an error for `redis.call`. */
IMPORT("answer") int host_answer(int count, int is_command);

enum { most_depth = 1000 };
/* What a usual script needs while it runs. Without this reserve, each run would repeat the same collection or resizing. */
enum { spare_bytes = 1048576, spare_strings = 128, spare_slots = 128 };

/* Read by JavaScript at the address that `create` returns. */
static struct {
  lua_State *state;
  char *room;
  size_t room_bytes;
  /* The arguments of a call, or one string: addresses and lengths. */
  struct { const char *text; size_t bytes; } *given;
  /* The end of the highest allocation so far. Each script starts with the same one. */
  size_t top;
} shared;
static char *first_room;
/* The next byte to read or write in `room`. */
static char *at;

static void *noted(char *block, size_t bytes) {
  if (block && (size_t)block + bytes > shared.top) shared.top = (size_t)block + bytes;
  return block;
}

static void *allocate(void *data, void *block, size_t before, size_t bytes) {
  (void)data, (void)before;
  if (bytes) return noted(realloc(block, bytes), bytes);
  free(block);
  return 0;
}

/* Makes the room larger. The content is not kept. Returns 0 without memory. */
EXPORT("grow") int grow(size_t bytes) {
  char *larger = noted(malloc(bytes), bytes);
  if (!larger) return 0;
  if (shared.room != first_room) free(shared.room);
  shared.room = larger;
  shared.room_bytes = bytes;
  return 1;
}

/* ------------------------------------------------------------------------------------- from JavaScript to Lua */

static unsigned take_word(void) {
  unsigned word;
  memcpy(&word, at, 4);
  at += 4;
  return word;
}

static void take_string(lua_State *L) {
  unsigned bytes = take_word();
  lua_pushlstring(L, at, bytes);
  at += bytes;
}

static void take(lua_State *L) {
  char kind = *at++;
  unsigned count;
  double number;
  luaL_checkstack(L, 4, "a reply is nested too deep");
  switch (kind) {
    case '$': take_string(L); return;
    case ':':
      memcpy(&number, at, 8);
      at += 8;
      lua_pushnumber(L, number);
      return;
    case '+': case '-':
      lua_createtable(L, 0, 1);
      take_string(L);
      lua_setfield(L, -2, kind == '+' ? "ok" : "err");
      return;
    case '*':
      count = take_word();
      lua_createtable(L, (int)count, 0);
      for (unsigned i = 1; i <= count; i++) { take(L); lua_rawseti(L, -2, (int)i); }
      return;
    case '%':
      count = take_word();
      lua_createtable(L, 0, (int)count);
      while (count--) { take(L); take(L); lua_rawset(L, -3); }
      return;
    case '0': lua_getfield(L, LUA_REGISTRYINDEX, "null"); return;
    default: lua_pushboolean(L, kind == 'T');
  }
}

/* ------------------------------------------------------------------------------------- from Lua to JavaScript */

/* Ensures space for more bytes behind `at`. Keeps the content. */
static void ensure(lua_State *L, size_t bytes) {
  size_t used = (size_t)(at - shared.room);
  if (used + bytes <= shared.room_bytes) return;
  size_t larger = 2 * (used + bytes);
  char *room = noted(malloc(larger), larger);
  if (!room) luaD_throw(L, LUA_ERRMEM);
  memcpy(room, shared.room, used);
  if (shared.room != first_room) free(shared.room);
  shared.room = room;
  shared.room_bytes = larger;
  at = room + used;
}

void output_begin(void) { at = shared.room; }

void output(lua_State *L, const void *data, size_t bytes) {
  ensure(L, bytes);
  if (bytes) memcpy(at, data, bytes);
  at += bytes;
}

void output_byte(lua_State *L, int byte) {
  ensure(L, 1);
  *at++ = (char)byte;
}

void output_push(lua_State *L) { lua_pushlstring(L, shared.room, (size_t)(at - shared.room)); }

static void put(lua_State *L, char kind, const void *data, size_t bytes) {
  output_byte(L, kind);
  output(L, data, bytes);
}

static void put_string(lua_State *L, char kind, int index) {
  size_t bytes;
  const char *text = lua_tolstring(L, index, &bytes);
  unsigned length = (unsigned)bytes;
  put(L, kind, &length, 4);
  output(L, text, bytes);
}

static void put_number(lua_State *L, char kind, double number) { put(L, kind, &number, 8); }

/* Pushes a field without metatables, as in Redis, and returns its type. */
static int field(lua_State *L, int table, const char *name) {
  lua_pushstring(L, name);
  lua_rawget(L, table);
  return lua_type(L, -1);
}

/* Writes the value on top of the stack, and removes it. */
static void put_value(lua_State *L, int depth);

/* Writes what a table with a field for a special type stands for. Returns 0 without such a field. */
static int put_special(lua_State *L, int table, int depth) {
  static const struct { const char *name; char kind; int type; } all[] = {
    {"err", '-', LUA_TSTRING}, {"ok", '+', LUA_TSTRING}, {"double", ',', LUA_TNUMBER}, {"map", '%', LUA_TTABLE},
    {"set", '~', LUA_TTABLE}, {"big_number", '(', LUA_TSTRING}, {"verbatim_string", '=', LUA_TTABLE}};
  for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
    char kind = all[i].kind;
    if (field(L, table, all[i].name) != all[i].type) { lua_settop(L, table); continue; }
    if (kind == ',') put_number(L, kind, lua_tonumber(L, -1));
    else if (all[i].type == LUA_TSTRING) put_string(L, kind, -1);
    else if (kind == '=') {
      if (field(L, table + 1, "string") != LUA_TSTRING) { lua_settop(L, table); continue; }
      put_string(L, kind, -1);
    } else {
      unsigned count = 0;
      put(L, kind, &count, 4);
      size_t place = (size_t)(at - shared.room) - 4;
      for (lua_pushnil(L); lua_next(L, table + 1); count++) {
        if (kind == '%') {
          lua_pushvalue(L, -2);
          put_value(L, depth + 1);
          put_value(L, depth + 1);
        } else {
          lua_pop(L, 1);
          lua_pushvalue(L, -1);
          put_value(L, depth + 1);
        }
      }
      memcpy(shared.room + place, &count, 4);
    }
    lua_settop(L, table);
    return 1;
  }
  return 0;
}

static void put_value(lua_State *L, int depth) {
  int table = lua_gettop(L);
  if (depth > most_depth || !lua_checkstack(L, 8)) {
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "ERR reached lua stack limit");
    lua_setfield(L, -2, "err");
    lua_error(L);
  }
  switch (lua_type(L, table)) {
    case LUA_TSTRING: put_string(L, '$', table); break;
    case LUA_TNUMBER: put_number(L, ':', lua_tonumber(L, table)); break;
    case LUA_TBOOLEAN:
      if (lua_toboolean(L, table)) put_number(L, ':', 1);
      else put(L, '0', 0, 0);
      break;
    case LUA_TTABLE:
      if (!put_special(L, table, depth)) {
        unsigned count = 0;
        put(L, '*', &count, 4);
        size_t place = (size_t)(at - shared.room) - 4;
        for (;; count++) {
          lua_rawgeti(L, table, (int)count + 1);
          if (lua_isnil(L, -1)) break;
          put_value(L, depth + 1);
        }
        memcpy(shared.room + place, &count, 4);
      }
      break;
    default: put(L, '0', 0, 0);
  }
  lua_settop(L, table - 1);
}

/* --------------------------------------------------------------------------------------- functions for scripts */

static int refuse(lua_State *L, const char *text) {
  lua_settop(L, 0);
  lua_createtable(L, 0, 1);
  lua_pushstring(L, text);
  lua_setfield(L, -2, "err");
  return 1;
}

/* Gives all arguments to JavaScript, and pushes the reply. Returns whether it is an error. */
static int ask(lua_State *L, int is_command) {
  int count = lua_gettop(L);
  if (count == 0) return refuse(L, "ERR Please specify at least one argument for this redis lib call");
  if (count > LUAI_MAXCSTACK) return refuse(L, "ERR too many arguments");
  for (int i = 1; i <= count; i++) {
    int type = lua_type(L, i);
    if (type == LUA_TNUMBER) {
      /* With all of its digits, as in Redis. */
      char text[number_bytes];
      lua_pushlstring(L, text, (size_t)format_number(text, lua_tonumber(L, i), 17));
      lua_replace(L, i);
    } else if (type != LUA_TSTRING) return refuse(L, "ERR Lua redis lib command arguments must be strings or integers");
    shared.given[i - 1].text = lua_tolstring(L, i, &shared.given[i - 1].bytes);
  }
  int is_error = host_answer(count, is_command);
  spend_call();
  lua_settop(L, 0);
  at = shared.room;
  take(L);
  return is_error;
}

static int call(lua_State *L) { return ask(L, 1) ? lua_error(L) : 1; }
static int protected_call(lua_State *L) { ask(L, 1); return 1; }
static int other(lua_State *L) { ask(L, 0); return 1; }

/* Runs the function in its argument with the values in `room`, and writes its result there. */
static int run_function(lua_State *L) {
  static const char *const names[] = {"KEYS", "ARGV"};
  at = shared.room;
  srand(take_word());
  for (int i = 0; i < 2; i++) {
    lua_pushstring(L, names[i]);
    take(L);
    lua_rawset(L, LUA_GLOBALSINDEX);
  }
  lua_call(L, 0, 1);
  at = shared.room;
  put_value(L, 1);
  shared.given->text = shared.room;
  shared.given->bytes = (size_t)(at - shared.room);
  return 0;
}

/* ----------------------------------------------------------------------------------- called by LuaMachine */

/*
 * Returns the address of `shared`. `exchange` is memory for `given` and the first room. It is not a variable, so that it is not
 * restored before each script.
 */
EXPORT("create") void *create(char *exchange, size_t bytes) {
  size_t given_bytes = LUAI_MAXCSTACK * sizeof *shared.given;
  shared.given = (void *)exchange;
  shared.room = first_room = exchange + given_bytes;
  shared.room_bytes = bytes - given_bytes;
  return &shared;
}

static int write_code(lua_State *L, const void *data, size_t bytes, void *unused) {
  (void)unused;
  output(L, data, bytes);
  return 0;
}

static int dump(lua_State *L) {
  output_begin();
  return lua_dump(L, write_code, 0);
}

/*
 * Replaces the text in `room` by its bytecode, whose place is then in `given`. The compiler leaves more garbage than code, and all
 * memory in use is copied before each run. So the bytecode is loaded into memory that the compiler has not used.
 */
static int to_bytecode(lua_State *L, size_t bytes, const char *name) {
  lua_pushcfunction(L, dump);
  int status = luaL_loadbuffer(L, shared.room, bytes, name);
  if (!status) status = lua_pcall(L, 1, 0, 0);
  shared.given->text = shared.room;
  shared.given->bytes = (size_t)(at - shared.room);
  return status;
}

static void postpone_collection(lua_State *L) { G(L)->GCthreshold = G(L)->totalbytes + spare_bytes; }

static void reserve(lua_State *L) {
  stringtable *strings = &G(L)->strt;
  if (strings->nuse + spare_strings > (unsigned)strings->size) luaS_resize(L, 2 * strings->size);
  lua_checkstack(L, spare_slots);
  postpone_collection(L);
  fill_fuel();
}

/*
 * Creates the interpreter and runs the prelude, whose text is in `room`. It returns the function that explains errors. Returns 0,
 * or a status; then `fault` has the message.
 */
EXPORT("prepare") int prepare(size_t bytes) {
  static const luaL_Reg libraries[] = {{"", luaopen_base}, {"table", luaopen_table}, {"string", luaopen_string},
    {"math", luaopen_math}, {"debug", luaopen_debug}, {0, 0}};
  static const luaL_Reg functions[] = {{"call", call}, {"pcall", protected_call}, {"ask", other}, {0, 0}};
  int status = to_bytecode(shared.state = lua_newstate(allocate, 0), bytes, "=redis");
  if (status) return status;
  lua_close(shared.state);
  shared.top = 0;
  lua_State *L = shared.state = lua_newstate(allocate, 0);
  for (const luaL_Reg *one = libraries; one->func; one++) {
    lua_pushcfunction(L, one->func);
    lua_pushstring(L, one->name);
    lua_call(L, 1, 0);
  }
  open_bit(L);
  open_json(L);
  open_msgpack(L);
  luaL_register(L, "host", functions);
  lua_settop(L, 0);
  status = luaL_loadbuffer(L, shared.room, shared.given->bytes, "=redis");
  if (!status) status = lua_pcall(L, 0, 1, 0);
  if (status) return status;
  lua_pushcfunction(L, run_function);
  lua_gc(L, LUA_GCCOLLECT, 0);
  reserve(L);
  return 0;
}

/* Compiles a script, whose text is in `room`. Returns 0, and `given` has its bytecode, or a status; then `fault` has the message. */
EXPORT("compile") int compile(size_t bytes) { return to_bytecode(shared.state, bytes, "@user_script"); }

/* Loads the result of `compile`, which is in `room`. Returns 0, or a status; then `fault` has the message. */
EXPORT("load") int load(size_t bytes) {
  int status = luaL_loadbuffer(shared.state, shared.room, bytes, "@user_script");
  if (!status) reserve(shared.state);
  return status;
}

/*
 * Runs the code of a library, whose text is in `room`. `run` then calls its functions. Returns 0, or a status; then `fault` has
 * the message.
 */
EXPORT("load_library") int load_library(size_t bytes) {
  lua_State *L = shared.state;
  lua_getfield(L, LUA_REGISTRYINDEX, "library");
  lua_pushlstring(L, shared.room, bytes);
  int status = lua_pcall(L, 1, 1, 1);
  if (!status) reserve(L);
  return status;
}

/* Prepares the compiled script for the debugger, whose code is in `room`. Returns 0, or a status; then `fault` has the message. */
EXPORT("debug") int debug(size_t bytes) { return attach_inspector(shared.state, shared.room, bytes, other); }

/*
 * Runs the compiled script. `room` has a seed for random numbers (u32), the keys and the arguments. Returns 0, and `given`
 * has the place of the result, or a status; then `fault` has the message.
 */
EXPORT("run") int run(void) { return lua_pcall(shared.state, 1, 0, 1); }

/* Stores the address and the length of the message on top of the stack in `given`. */
EXPORT("fault") void fault(void) { shared.given->text = lua_tolstring(shared.state, -1, &shared.given->bytes); }
