/* `cjson.decode` of Redis (RFC 8259). As there, strings may contain control characters. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include "host.h"

/* The text ends with a zero byte, as all strings of Lua do. */
typedef struct {
  lua_State *L;
  const JsonSettings *settings;
  const char *start, *at;
  /* What the text must have at `at`, for the message of an error. */
  const char *expected;
} Input;

static void refuse(const Input *input, const char *found) {
  luaL_error(input->L, "Expected %s but found %s at character %d", input->expected, found, (int)(input->at - input->start) + 1);
}

/* Skips white space, and returns the next byte. */
static char next(Input *input, const char *expected) {
  while (*input->at == ' ' || *input->at == '\n' || *input->at == '\r' || *input->at == '\t') input->at++;
  input->expected = expected;
  return *input->at;
}

/* The value of `\uXXXX`, or -1. */
static int unit_at(const char *at) {
  int unit = 0;
  if (at[0] != '\\' || at[1] != 'u') return -1;
  for (int i = 2; i < 6; i++) {
    int lower = at[i] | 0x20;
    if (at[i] >= '0' && at[i] <= '9') unit = 16 * unit + at[i] - '0';
    else if (lower >= 'a' && lower <= 'f') unit = 16 * unit + lower - 'a' + 10;
    else return -1;
  }
  return unit;
}

/* Writes an escaped character, or a pair of surrogates, in UTF-8. */
static void take_unicode(Input *input) {
  int code = unit_at(input->at), is_pair = code >> 10 == 0xd800 >> 10, low = is_pair ? unit_at(input->at + 6) : 0;
  if (code < 0 || code >> 10 == 0xdc00 >> 10 || (is_pair && low >> 10 != 0xdc00 >> 10)) refuse(input, "invalid unicode escape code");
  if (is_pair) code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
  input->at += is_pair ? 12 : 6;
  int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  output_byte(input->L, more ? 0xff80 >> more | code >> 6 * more : code);
  while (more--) output_byte(input->L, 0x80 | (code >> 6 * more & 0x3f));
}

static void take_string(Input *input) {
  static const char letters[] = "\"\\/bfnrt", special[] = "\"\\/\b\f\n\r\t";
  const char *first = ++input->at;
  output_begin();
  for (;;) {
    const char *plain = input->at, *end = plain;
    while (*end && *end != '"' && *end != '\\') end++;
    input->at = end;
    if (!*end) refuse(input, "unexpected end of string");
    if (*end == '"' && plain == first) {
      lua_pushlstring(input->L, plain, (size_t)(end - plain));
      break;
    }
    output(input->L, plain, (size_t)(end - plain));
    if (*end == '"') {
      output_push(input->L);
      break;
    }
    const char *known = end[1] ? strchr(letters, end[1]) : 0;
    if (known) {
      output_byte(input->L, special[known - letters]);
      input->at += 2;
    } else if (end[1] == 'u') take_unicode(input);
    else refuse(input, "invalid escape code");
  }
  input->at++;
}

static int is_digit(char one) { return one >= '0' && one <= '9'; }

static void take_number(Input *input) {
  const char *at = input->at, *digits = at + (*at == '-');
  int is_invalid = !is_digit(*digits) || (*digits == '0' && (is_digit(digits[1]) || (digits[1] | 0x20) == 'x'));
  char *end;
  double number = strtod(at, &end);
  if (end == at || (is_invalid && !input->settings->decodes_invalid)) refuse(input, "invalid number");
  lua_pushnumber(input->L, number);
  input->at = end;
}

static int take_word(Input *input, const char *word, size_t bytes) {
  if (strncmp(input->at, word, bytes)) return 0;
  input->at += bytes;
  return 1;
}

/* Pushes a value that is no object or array. Returns the name of its token, or 0 if there is none. */
static const char *take_simple(Input *input) {
  char first = *input->at;
  if (first == '"') return take_string(input), "T_STRING";
  if (is_digit(first) || first == '-') return take_number(input), "T_NUMBER";
  if (take_word(input, "true", 4) || take_word(input, "false", 5)) return lua_pushboolean(input->L, first == 't'), "T_BOOLEAN";
  if (take_word(input, "null", 4)) return lua_getfield(input->L, LUA_REGISTRYINDEX, "null"), "T_NULL";
  if (!input->settings->decodes_invalid) return 0;
  if (first == '+' || !strncasecmp(input->at, "inf", 3) || !strncasecmp(input->at, "nan", 3)) return take_number(input), "T_NUMBER";
  return 0;
}

/* Reports the next token, with the name that it has in Redis. */
static void unexpected(Input *input) {
  static const char signs[] = "{}[]:,";
  static const char *const names[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA", "T_END"};
  const char *at = input->at, *sign = strchr(signs, *at), *name = sign ? names[sign - signs] : take_simple(input);
  input->at = at;
  refuse(input, name ? name : "invalid token");
}

static void take_value(Input *input, int depth) {
  lua_State *L = input->L;
  char first = next(input, "value");
  if (first != '{' && first != '[') {
    if (!take_simple(input)) unexpected(input);
    return;
  }
  int is_object = first == '{';
  char last = is_object ? '}' : ']';
  input->at++;
  if (depth > input->settings->most_decoded_depth || !lua_checkstack(L, 4))
    luaL_error(L, "Found too many nested data structures (%d) at character %d", depth, (int)(input->at - input->start));
  lua_newtable(L);
  if (next(input, 0) != last)
    for (int count = 1;; count++, input->at++) {
      if (is_object) {
        if (next(input, "object key string") != '"') unexpected(input);
        take_string(input);
        if (next(input, "colon") != ':') unexpected(input);
        input->at++;
      }
      take_value(input, depth + 1);
      if (is_object) lua_rawset(L, -3);
      else lua_rawseti(L, -2, count);
      if (next(input, is_object ? "comma or object end" : "comma or array end") == last) break;
      if (*input->at != ',') unexpected(input);
    }
  input->at++;
}

int decode_json(lua_State *L) {
  luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
  const char *text = luaL_checkstring(L, 1);
  Input input = {L, json_settings(L), text, text, 0};
  take_value(&input, 1);
  if (next(&input, "the end")) unexpected(&input);
  return 1;
}
