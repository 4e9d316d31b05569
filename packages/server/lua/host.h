/* What the files of the interpreter have in common. */
#include <stddef.h>
#include "lua.h"
#include "lauxlib.h"

#define IMPORT(name) __attribute__((import_module("host"), import_name(name)))

/* Called regularly while a script runs. Does not return if the time is up. */
IMPORT("look") void host_look(void);

/* A function of a library builds its result in `room`. It must run no code of the script meanwhile. */
void output_begin(void);
void output(lua_State *L, const void *data, size_t bytes);
void output_byte(lua_State *L, int byte);
/* Pushes the result as a string. */
void output_push(lua_State *L);
/* Call it for each value of a long piece of work, so that the time limit applies. */
void count_work(void);
/* The same before all keys of a table are read. Its empty slots take time, too. */
void count_table(lua_State *L, int table);

/* Writes a number as `%.*g` does, and returns its length. `text` needs `number_bytes`. */
enum { number_bytes = 40 };
int format_number(char *text, double number, int digits);

void open_bit(lua_State *L);
void open_json(lua_State *L);
void open_msgpack(lua_State *L);
