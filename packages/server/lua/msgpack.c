/* The library `cmsgpack` of Redis, after the specification of MessagePack. All numbers are big-endian. */
#include <math.h>
#include <string.h>
#include "host.h"

/* Tables below this depth become nil, as in Redis. */
enum { most_depth = 16 };

/* ------------------------------------------------------------------------------------------------------ packing */

static void put_number(lua_State *L, int head, unsigned long long bits, int bytes) {
  output_byte(L, head);
  while (bytes--) output_byte(L, (int)(bits >> 8 * bytes));
}

/* The head of an array or a map: `few` plus the count, or `many` and 16 bits, or the next head and 32 bits. */
static void put_count(lua_State *L, size_t count, int few, int many) {
  if (count < 16) output_byte(L, few + (int)count);
  else put_number(L, count < 65536 ? many : many + 1, count, count < 65536 ? 2 : 4);
}

static void pack_string(lua_State *L) {
  size_t bytes;
  const char *text = lua_tolstring(L, -1, &bytes);
  int size = bytes < 256 ? 0 : bytes < 65536 ? 1 : 2;
  if (bytes < 32) output_byte(L, 0xa0 + (int)bytes);
  else put_number(L, 0xd9 + size, bytes, 1 << size);
  output(L, text, bytes);
}

static void pack_number(lua_State *L, double number) {
  if (number != floor(number) || number >= 0x1p63 || number < -0x1p63) {
    union { float number; unsigned bits; } single = {(float)number};
    union { double number; unsigned long long bits; } whole = {number};
    if (single.number == number || isnan(number)) put_number(L, 0xca, single.bits, 4);
    else put_number(L, 0xcb, whole.bits, 8);
    return;
  }
  long long value = (long long)number;
  /* The size is 2 to this power. */
  int size = value >= 0 ? (value >= 0x100) + (value >= 0x10000) + (value >= 0x100000000)
                        : (value < -0x80) + (value < -0x8000) + (value < -0x80000000LL);
  if (value >= -32 && value < 128) output_byte(L, (int)value);
  else put_number(L, (value >= 0 ? 0xcc : 0xd0) + size, (unsigned long long)value, 1 << size);
}

static void pack_value(lua_State *L, int depth);

/* A table whose keys are 1 to its size is an array. */
static void pack_table(lua_State *L, int table, int depth) {
  size_t count = 0;
  double last = 0;
  luaL_checkstack(L, 4, "a table is nested too deep");
  for (lua_pushnil(L); lua_next(L, table); lua_pop(L, 1), count++) {
    double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
    last = key < 1 || key != floor(key) ? INFINITY : key > last ? key : last;
  }
  if (last == count) {
    put_count(L, count, 0x90, 0xdc);
    for (size_t i = 1; i <= count; i++) {
      lua_rawgeti(L, table, (int)i);
      pack_value(L, depth + 1);
    }
    return;
  }
  put_count(L, count, 0x80, 0xde);
  for (lua_pushnil(L); lua_next(L, table); pack_value(L, depth + 1)) {
    lua_pushvalue(L, -2);
    pack_value(L, depth + 1);
  }
}

/* Writes the value on top of the stack, and removes it. */
static void pack_value(lua_State *L, int depth) {
  int type = lua_type(L, -1);
  if (type == LUA_TSTRING) pack_string(L);
  else if (type == LUA_TNUMBER) pack_number(L, lua_tonumber(L, -1));
  else if (type == LUA_TBOOLEAN) output_byte(L, 0xc2 + lua_toboolean(L, -1));
  else if (type == LUA_TTABLE && depth < most_depth) pack_table(L, lua_gettop(L), depth);
  else output_byte(L, 0xc0);
  lua_pop(L, 1);
}

static int pack(lua_State *L) {
  int count = lua_gettop(L);
  luaL_argcheck(L, count > 0, 0, "MessagePack pack needs input.");
  output_begin();
  for (int i = 1; i <= count; i++) {
    lua_pushvalue(L, i);
    pack_value(L, 0);
  }
  output_push(L);
  return 1;
}

/* ---------------------------------------------------------------------------------------------------- unpacking */

typedef struct { const char *at, *end; } Input;

static void need(lua_State *L, const Input *input, size_t bytes) {
  if (bytes > (size_t)(input->end - input->at)) luaL_error(L, "Missing bytes in input.");
}

static unsigned long long take_number(lua_State *L, Input *input, int bytes) {
  unsigned long long bits = 0;
  need(L, input, (size_t)bytes);
  while (bytes--) bits = bits << 8 | (unsigned char)*input->at++;
  return bits;
}

static void unpack_string(lua_State *L, Input *input, size_t bytes) {
  need(L, input, bytes);
  lua_pushlstring(L, input->at, bytes);
  input->at += bytes;
}

static void unpack_value(lua_State *L, Input *input);

static void unpack_table(lua_State *L, Input *input, size_t count, int is_map) {
  /* The count is only a claim, so it reserves little memory. */
  int expected = count < 64 ? (int)count : 64;
  lua_createtable(L, is_map ? 0 : expected, is_map ? expected : 0);
  for (size_t i = 1; i <= count; i++) {
    if (is_map) unpack_value(L, input);
    else lua_pushnumber(L, i);
    unpack_value(L, input);
    lua_rawset(L, -3);
  }
}

static void unpack_value(lua_State *L, Input *input) {
  luaL_checkstack(L, 4, "too many values at once; use unpack_one or unpack_limit");
  int head = (int)take_number(L, input, 1);
  if (head < 0x80 || head >= 0xe0) lua_pushnumber(L, (signed char)head);
  else if (head < 0xa0) unpack_table(L, input, (size_t)head & 15, head < 0x90);
  else if (head < 0xc0) unpack_string(L, input, (size_t)head & 31);
  else if (head == 0xc0) lua_pushnil(L);
  else if (head == 0xc2 || head == 0xc3) lua_pushboolean(L, head & 1);
  else if (head >= 0xc4 && head <= 0xc6) unpack_string(L, input, (size_t)take_number(L, input, 1 << (head - 0xc4)));
  else if (head == 0xca) {
    union { unsigned bits; float number; } single = {(unsigned)take_number(L, input, 4)};
    lua_pushnumber(L, single.number);
  } else if (head == 0xcb) {
    union { unsigned long long bits; double number; } whole = {take_number(L, input, 8)};
    lua_pushnumber(L, whole.number);
  } else if (head >= 0xcc && head <= 0xcf) lua_pushnumber(L, (double)take_number(L, input, 1 << (head - 0xcc)));
  else if (head >= 0xd0 && head <= 0xd3) {
    int bytes = 1 << (head - 0xd0), unused = 64 - 8 * bytes;
    lua_pushnumber(L, (double)((long long)(take_number(L, input, bytes) << unused) >> unused));
  } else if (head >= 0xd9 && head <= 0xdb) unpack_string(L, input, (size_t)take_number(L, input, 1 << (head - 0xd9)));
  else if (head >= 0xdc) unpack_table(L, input, (size_t)take_number(L, input, 2 << (head & 1)), head >= 0xde);
  else luaL_error(L, "Bad data format in input.");
}

/* Pushes up to `limit` values from `offset` on; 0 is no limit. With `tells_next`, the next offset or -1 is the first result. */
static int unpack_some(lua_State *L, int limit, int offset, int tells_next) {
  size_t bytes;
  const char *text = luaL_checklstring(L, 1, &bytes);
  if (offset < 0 || limit < 0) luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset, (int)bytes);
  if ((size_t)offset > bytes) luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)bytes);
  Input input = {text + offset, text + bytes};
  int count = 0;
  lua_settop(L, 1);
  for (; input.at < input.end && (limit == 0 || count < limit); count++) unpack_value(L, &input);
  if (!tells_next) return count;
  lua_pushinteger(L, input.at == input.end ? -1 : input.at - text);
  lua_insert(L, 2);
  return count + 1;
}

static int unpack(lua_State *L) { return unpack_some(L, 0, 0, 0); }
static int unpack_one(lua_State *L) { return unpack_some(L, 1, luaL_optint(L, 2, 0), 1); }
static int unpack_limit(lua_State *L) { return unpack_some(L, luaL_checkint(L, 2), luaL_optint(L, 3, 0), 1); }

void open_msgpack(lua_State *L) {
  static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one},
    {"unpack_limit", unpack_limit}, {0, 0}};
  luaL_register(L, "cmsgpack", functions);
}
