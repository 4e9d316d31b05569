/* The library `cjson` of Redis (RFC 8259). `decode` is in json-decode.c. */
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include "host.h"

/* Those of the call of `encode` that runs. */
static const JsonSettings *settings;

static void refuse(lua_State *L, int index, const char *why) {
  luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, index), why);
}

static void put_text(lua_State *L, const char *text) { output(L, text, strlen(text)); }

static void put_string(lua_State *L, int index) {
  static const char special[] = "\"\\/\b\f\n\r\t", letters[] = "\"\\/bfnrt", hex[] = "0123456789abcdef";
  size_t bytes, plain = 0;
  const char *text = lua_tolstring(L, index, &bytes);
  output_byte(L, '"');
  for (size_t i = 0; i < bytes; i++) {
    unsigned char one = (unsigned char)text[i];
    if (one >= 0x20 && one != 0x7f && one != '"' && one != '\\' && one != '/') continue;
    output(L, text + plain, i - plain);
    plain = i + 1;
    const char *known = one ? strchr(special, one) : 0;
    char escape[] = {'\\', known ? letters[known - special] : 'u', '0', '0', hex[one >> 4], hex[one & 15]};
    output(L, escape, known ? 2 : 6);
  }
  output(L, text + plain, bytes - plain);
  output_byte(L, '"');
}

static void put_number(lua_State *L, int index) {
  double number = lua_tonumber(L, index);
  if (!isfinite(number) && settings->invalid == invalid_refused) refuse(L, index, "must not be NaN or Infinity");
  if (!isfinite(number) && settings->invalid == invalid_null) return put_text(L, "null");
  char text[number_bytes];
  output(L, text, (size_t)format_number(text, number, settings->digits));
}

/* The highest key of a table whose keys are all positive integers. Otherwise 0. */
static int length_of(lua_State *L, int table) {
  double last = 0, items = 0;
  for (lua_pushnil(L); lua_next(L, table); lua_pop(L, 1), items++) {
    double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
    if (key < 1 || key != floor(key)) {
      lua_pop(L, 2);
      return 0;
    }
    if (key > last) last = key;
  }
  int ratio = settings->sparse_ratio;
  if (last <= INT_MAX && (!ratio || last <= settings->sparse_safe || last <= ratio * items)) return (int)last;
  if (!settings->converts_sparse) refuse(L, table, "excessively sparse array");
  return 0;
}

static void put_value(lua_State *L, int depth);

static void put_table(lua_State *L, int table, int depth) {
  if (depth > settings->most_depth || !lua_checkstack(L, 4)) luaL_error(L, "Cannot serialise, excessive depth (%d)", depth);
  int length = length_of(L, table), count = 0;
  output_byte(L, length ? '[' : '{');
  if (length)
    while (count < length) {
      if (count) output_byte(L, ',');
      lua_rawgeti(L, table, ++count);
      put_value(L, depth + 1);
    }
  else
    for (lua_pushnil(L); lua_next(L, table); put_value(L, depth + 1)) {
      if (count++) output_byte(L, ',');
      if (lua_type(L, -2) == LUA_TSTRING) put_string(L, -2);
      else if (lua_type(L, -2) == LUA_TNUMBER) {
        output_byte(L, '"');
        put_number(L, -2);
        output_byte(L, '"');
      } else refuse(L, -2, "table key must be a number or string");
      output_byte(L, ':');
    }
  output_byte(L, length ? ']' : '}');
}

/* Writes the value on top of the stack, and removes it. */
static void put_value(lua_State *L, int depth) {
  int top = lua_gettop(L);
  switch (lua_type(L, top)) {
    case LUA_TSTRING: put_string(L, top); break;
    case LUA_TNUMBER: put_number(L, top); break;
    case LUA_TBOOLEAN: put_text(L, lua_toboolean(L, top) ? "true" : "false"); break;
    case LUA_TTABLE: put_table(L, top, depth); break;
    /* A script sees no other userdata than `cjson.null`. */
    case LUA_TNIL: case LUA_TUSERDATA: put_text(L, "null"); break;
    default: refuse(L, top, "type not supported");
  }
  lua_pop(L, 1);
}

static int encode(lua_State *L) {
  luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
  settings = json_settings(L);
  output_begin();
  put_value(L, 1);
  output_push(L);
  return 1;
}

/* Changes a setting if its argument is given, and pushes it. */
static int set_number(lua_State *L, int index, int *setting, int least, int most) {
  if (!lua_isnoneornil(L, index)) {
    double number = luaL_checknumber(L, index);
    if (!(number >= least && number <= most))
      luaL_argerror(L, index, lua_pushfstring(L, "expected integer between %d and %d", least, most));
    *setting = (int)number;
  }
  lua_pushinteger(L, *setting);
  return 1;
}

/* The same for the first argument, which is a boolean or one of `names`. They begin with those of false and true. */
static int set_choice(lua_State *L, int *setting, const char *const *names) {
  if (lua_isboolean(L, 1)) *setting = lua_toboolean(L, 1);
  else if (!lua_isnoneornil(L, 1)) *setting = luaL_checkoption(L, 1, 0, names);
  if (*setting > 1) lua_pushstring(L, names[*setting]);
  else lua_pushboolean(L, *setting);
  return 1;
}

static const char *const off_on[] = {"off", "on", 0}, *const off_on_null[] = {"off", "on", "null", 0};

static int set_depth(lua_State *L) { return set_number(L, 1, &json_settings(L)->most_depth, 1, INT_MAX); }
static int set_decoded_depth(lua_State *L) { return set_number(L, 1, &json_settings(L)->most_decoded_depth, 1, INT_MAX); }
static int set_digits(lua_State *L) { return set_number(L, 1, &json_settings(L)->digits, 1, 17); }
static int set_invalid(lua_State *L) { return set_choice(L, (int *)&json_settings(L)->invalid, off_on_null); }
static int set_decodes_invalid(lua_State *L) { return set_choice(L, &json_settings(L)->decodes_invalid, off_on); }
static int set_keeps_buffer(lua_State *L) { return set_choice(L, &json_settings(L)->keeps_buffer, off_on); }

static int set_sparse(lua_State *L) {
  JsonSettings *own = json_settings(L);
  lua_settop(L, 3);
  set_choice(L, &own->converts_sparse, off_on);
  set_number(L, 2, &own->sparse_ratio, 0, INT_MAX);
  set_number(L, 3, &own->sparse_safe, 0, INT_MAX);
  return 3;
}

/* Pushes the library with the default settings. */
static int new_library(lua_State *L) {
  static const luaL_Reg functions[] = {{"encode", encode}, {"decode", decode_json}, {"new", new_library},
    {"encode_max_depth", set_depth}, {"decode_max_depth", set_decoded_depth}, {"encode_number_precision", set_digits},
    {"encode_invalid_numbers", set_invalid}, {"decode_invalid_numbers", set_decodes_invalid},
    {"encode_keep_buffer", set_keeps_buffer}, {"encode_sparse_array", set_sparse}, {0, 0}};
  lua_newtable(L);
  *(JsonSettings *)lua_newuserdata(L, sizeof(JsonSettings)) = (JsonSettings){.most_depth = 1000, .most_decoded_depth = 1000,
    .digits = 14, .sparse_ratio = 2, .sparse_safe = 10, .decodes_invalid = 1, .keeps_buffer = 1};
  luaI_openlib(L, 0, functions, 1);
  lua_getfield(L, LUA_REGISTRYINDEX, "null");
  lua_setfield(L, -2, "null");
  return 1;
}

void open_json(lua_State *L) {
  lua_newuserdata(L, 0);
  lua_setfield(L, LUA_REGISTRYINDEX, "null");
  new_library(L);
  lua_setglobal(L, "cjson");
}
