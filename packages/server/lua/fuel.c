/*
 * The time limit. scripts/wasm-fuel.mjs adds instructions to the compiled module: the iterations of every loop take
 * `fuel`, also in the libraries of Lua and C, and each copy of memory calls `spend_bytes`. So the script can end anywhere.
 */
#include "host.h"

/* The fuel lasts for some tens of microseconds. */
enum { full = 2000, bytes_of_unit = 256, calls_of_full = 4 };

unsigned fuel = full;

void fill_fuel(void) { fuel = full; }

EXPORT("refuel") void refuel(void) {
  fill_fuel();
  host_look();
}

static void spend(size_t units) {
  if (units > fuel) refuel();
  else fuel -= units;
}

/* A call can take any time. But reading the clock after each one would slow down short scripts. */
void spend_call(void) { spend(full / calls_of_full); }

EXPORT("spend_bytes") size_t spend_bytes(size_t bytes) {
  spend(bytes / bytes_of_unit);
  return bytes;
}
