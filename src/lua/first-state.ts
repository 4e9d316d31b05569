import { Collector, Index, type State } from './c-api.ts';
import type { Compiler } from './compiler.ts';
import { offsets } from './layout.ts';
import type { Library } from './libraries/library.ts';
import { Vm } from './vm.ts';

const standardLibraries = ['base', 'table', 'string', 'math', 'debug'] as const;
/** Capacity reserved for a typical script, so that every run does not repeat the same garbage collection or resize. */
const headroom = { bytes: 1_048_576, strings: 128, slots: 128 } as const;

/** Links the module and creates the initial Lua state for all scripts. Leaves the prelude's result on the stack. */
export function createState(vm: Vm, compiler: Compiler, libraries: readonly Library[], prelude: string): State {
  const { c } = vm;
  // Call through `vm`, so that the function table does not keep the first instance alive.
  const openers = standardLibraries.map((name) => vm.registerCallback((L) => vm.c[`luaopen_${name}`](L)));
  vm.link();
  vm.saveVariables();
  // Compile in a temporary state, then roll the memory back, so that the compiler's garbage is not kept.
  const pristineMemory = vm.bytes.slice(Vm.imageStart, vm.heapEnd);
  const bytecode = compiler.compile(c.luaL_newstate(), Buffer.from(prelude), '=redis');
  vm.bytes.set(pristineMemory, Vm.imageStart);
  vm.restoreVariables();
  const L = c.luaL_newstate();
  for (const open of openers) {
    c.lua_pushcclosure(L, open, /* upvalues */ 0);
    c.lua_call(L, /* args */ 0, /* results */ 0);
  }
  // Remember the C function behind `string.format`, which `Vm.numberText` calls directly.
  c.lua_getfield(L, Index.globals, vm.intern('string'));
  c.lua_getfield(L, -1, vm.intern('format'));
  vm.stringFormatAddress = c.lua_tocfunction(L, -1);
  for (const open of libraries) open(L);
  c.lua_settop(L, 0);
  compiler.load(L, bytecode, '=redis');
  compiler.checkStatus(L, c.lua_pcall(L, /* args */ 0, /* results */ 1, /* handler */ 0));
  c.lua_gc(L, Collector.collect, 0);
  growStringTable(vm, L);
  return L;
}

/**
 * Prepares a state for the memory snapshot that scripts start from: reserves stack slots and delays the next
 * collection.
 */
export function prepareForSnapshot(vm: Vm, L: State): void {
  vm.output.release();
  vm.c.lua_checkstack(L, headroom.slots);
  // Lua starts collecting garbage when its allocated bytes reach the threshold in its global state.
  const global = vm.word(L + offsets.state.global);
  vm.words[(global + offsets.global.threshold) >> 2] = vm.word(global + offsets.global.totalBytes) + headroom.bytes;
  vm.saveVariables();
  vm.refuel();
}

/** Grows the string table by creating strings until Lua resizes it. The C API cannot resize it directly. */
function growStringTable(vm: Vm, L: State): void {
  const global = vm.word(L + offsets.state.global);
  const slots = (): number => vm.word(global + offsets.global.stringSlots);
  const initialSlots = slots();
  if (vm.word(global + offsets.global.strings) + headroom.strings <= initialSlots) return;
  vm.c.lua_gc(L, Collector.stop, 0);
  for (let count = 0; slots() === initialSlots; count++) {
    vm.pushText(L, `#${count}`);
    vm.pop(L, 1);
  }
  vm.c.lua_gc(L, Collector.collect, 0);
}
