import { Copies, fromShortAscii } from '#base';
import type { State } from './c-api.ts';
import type { Vm } from './vm.ts';

const copies = new Copies();

/** Returns a copy of a Lua string. `slot` is the address of its value in the interpreter's memory. */
export function bytesAt(vm: Vm, slot: number): Uint8Array {
  const from = vm.textAt(slot);
  return copies.take(vm.bytes, from, from + vm.lengthAt(slot));
}

export function asciiBytes(text: string): Uint8Array {
  const bytes = copies.allocate(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** Decodes UTF-8, replacing invalid bytes with U+FFFD. */
export function textOf(bytes: Uint8Array): string {
  return fromShortAscii(bytes) ?? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** Replaces the contents of the stack with `{ err = text }`. */
export function setError(vm: Vm, L: State, text: string): void {
  vm.c.lua_settop(L, 0);
  vm.c.lua_createtable(L, 0, 1);
  vm.pushText(L, text);
  vm.c.lua_setfield(L, -2, vm.intern('err'));
}
