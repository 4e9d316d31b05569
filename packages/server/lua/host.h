/* What the files of the interpreter have in common. */
#include <stddef.h>
#include "lua.h"
#include "lauxlib.h"

#define IMPORT(name) __attribute__((import_module("host"), import_name(name)))
#define EXPORT(name) __attribute__((export_name(name)))

/* Called regularly while a script runs. Does not return if the time is up. */
IMPORT("look") void host_look(void);
/* See fuel.c. */
void fill_fuel(void);
void spend_call(void);

/* A function of a library builds its result in `room`. It must run no code of the script meanwhile. */
void output_begin(void);
void output(lua_State *L, const void *data, size_t bytes);
void output_byte(lua_State *L, int byte);
/* Pushes the result as a string. */
void output_push(lua_State *L);

/* Writes a number as `%.*g` does, and returns its length. `text` needs `number_bytes`. */
enum { number_bytes = 40 };
int format_number(char *text, double number, int digits);

/* The settings of `cjson`, or of a result of `cjson.new`. Its functions have them as their upvalue. */
typedef struct {
  int most_depth, most_decoded_depth, digits;
  /* An array is too sparse if its highest key is above `sparse_safe`, and above `sparse_ratio` times the number of its items. */
  int converts_sparse, sparse_ratio, sparse_safe;
  /* What happens to NaN and the infinities. */
  enum { invalid_refused, invalid_written, invalid_null } invalid;
  int decodes_invalid;
  /* It has no effect. */
  int keeps_buffer;
} JsonSettings;
#define json_settings(L) ((JsonSettings *)lua_touserdata(L, lua_upvalueindex(1)))
int decode_json(lua_State *L);

/* Runs the code of the debugger, and sets its hook. Returns 0 or a status. */
int attach_inspector(lua_State *L, const char *text, size_t bytes, lua_CFunction ask);

void open_bit(lua_State *L);
void open_json(lua_State *L);
void open_msgpack(lua_State *L);
