import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Reader } from './instructions.ts';
import { patch } from './patch.ts';

test('the patch refuses every other module, because its addresses belong to one', () => {
  assert.throws(() => patch(readFileSync(new URL('../lua.wasm', import.meta.url))), /does not match wasmoon-lua5.1/);
});

test('instructions that copy or enlarge memory without the host are refused', () => {
  for (const instruction of [
    [0xfc, 10, 0, 0],
    [0x40, 0],
  ])
    assert.throws(() => new Reader(Uint8Array.from(instruction)).instruction(), /unknown instruction/);
});

test('the licences of Lua and of its package are beside the module', () => {
  const text = readFileSync(new URL('../lua-licenses.txt', import.meta.url), 'utf8');
  assert.match(text, /Lua\.org, PUC-Rio[\s\S]*wasmoon-lua5\.1[\s\S]*Copyright/);
});
