/* The library `bit` of Redis: operations on integers of 32 bits. All results are signed. */
#include <math.h>
#include <stdio.h>
#include "host.h"

/* Rounds to an integer, and to an even one if two are equally near. Returns its lowest 32 bits. */
static unsigned bits_of(lua_State *L, int index) {
  double number = rint(luaL_checknumber(L, index));
  if (!isfinite(number)) return 0;
  return (unsigned)(long long)(fabs(number) < 0x1p62 ? number : fmod(number, 0x1p32));
}

static int result(lua_State *L, unsigned bits) {
  lua_pushnumber(L, (int)bits);
  return 1;
}

#define COMBINE(name, operator) \
  static int name(lua_State *L) { \
    unsigned bits = bits_of(L, 1); \
    for (int i = 2; i <= lua_gettop(L); i++) bits = bits operator bits_of(L, i); \
    return result(L, bits); \
  }
#define SHIFT(name, expression) \
  static int name(lua_State *L) { \
    unsigned bits = bits_of(L, 1), count = bits_of(L, 2) & 31; \
    return result(L, expression); \
  }

COMBINE(band, &)
COMBINE(bor, |)
COMBINE(bxor, ^)
SHIFT(lshift, bits << count)
SHIFT(rshift, bits >> count)
SHIFT(arshift, (unsigned)((int)bits >> count))
SHIFT(rol, __builtin_rotateleft32(bits, count))
SHIFT(ror, __builtin_rotateright32(bits, count))

static int tobit(lua_State *L) { return result(L, bits_of(L, 1)); }
static int bnot(lua_State *L) { return result(L, ~bits_of(L, 1)); }
static int bswap(lua_State *L) { return result(L, __builtin_bswap32(bits_of(L, 1))); }

/* The last digits, at most eight. A negative number of digits means capitals. */
static int tohex(lua_State *L) {
  unsigned bits = bits_of(L, 1);
  int digits = lua_isnoneornil(L, 2) ? 8 : (int)bits_of(L, 2);
  int count = digits < -8 || digits > 8 ? 8 : digits < 0 ? -digits : digits;
  char text[9];
  snprintf(text, sizeof text, digits < 0 ? "%08X" : "%08x", bits);
  lua_pushstring(L, text + 8 - count);
  return 1;
}

void open_bit(lua_State *L) {
  static const luaL_Reg functions[] = {{"tobit", tobit}, {"bnot", bnot}, {"band", band}, {"bor", bor}, {"bxor", bxor},
    {"lshift", lshift}, {"rshift", rshift}, {"arshift", arshift}, {"rol", rol}, {"ror", ror}, {"bswap", bswap},
    {"tohex", tohex}, {0, 0}};
  luaL_register(L, "bit", functions);
}
