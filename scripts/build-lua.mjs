// Builds packages/server/lua/lua.wasm from the sources of Lua 5.1.5, unchanged, and the C code in that folder. The file is
// committed, so only a change of these sources needs this script. It downloads Debian's source package of lua5.1, and
// needs Debian 12's packages clang, lld, wasi-libc and libclang-rt-dev-wasm32.
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { downloadSource, run } from './debian-source.mjs';
import { variablesOf, withFuel } from './wasm-fuel.mjs';

/** The SHA-256 of lua-5.1.5.tar.gz, as published by lua.org. */
const archiveDigest = '2640fc56a795f29d28ef15e13c34a47e223960b0240e8cb0a82d9b0738695333';
/** Parts of Lua that scripts must not use, and its programs. */
const unused = ['loslib.c', 'liolib.c', 'loadlib.c', 'linit.c', 'lua.c', 'luac.c', 'print.c'];

const flags = [
  ...[
    '--target=wasm32-wasi',
    '-O3',
    '-flto',
    '-mbulk-memory',
    '-ftls-model=local-exec',
    '-mthread-model',
    'single',
    '-w',
  ],
  // string.format uses integers of 64 bits.
  '-DLUA_USELONGLONG',
  // See numbers.c.
  ...['-Dsprintf=quick_sprintf', '-Dstrtod=quick_strtod'],
  ...['-nostartfiles', '-Wl,--no-entry', '-Wl,--strip-all', '-Wl,--export-table'],
  ...['-Wl,--export=__wasm_call_ctors', '-Wl,--export=__stack_pointer', '-Wl,--export=fuel'],
  // The stack is first, so that an overflow is an access outside of the memory. The largest memory is the limit of a script.
  ...['-Wl,--stack-first', '-Wl,-z,stack-size=1179648', '-Wl,--initial-memory=16777216', '-Wl,--max-memory=67108864'],
];

const target = fileURLToPath(new URL('../packages/server/lua/', import.meta.url));
const own = readdirSync(target)
  .filter((name) => /\.[ch]$/.test(name))
  .sort()
  .map((name) => join(target, name));
const folder = mkdtempSync(join(tmpdir(), 'dcache-lua-'));
try {
  const archive = downloadSource('lua5.1', folder);
  const digest = createHash('sha256').update(readFileSync(archive)).digest('hex');
  if (digest !== archiveDigest) throw new Error(`the sources of Lua have the digest ${digest}, not ${archiveDigest}`);
  run('tar', ['-xzf', archive], folder);
  const lua = join(folder, 'lua-5.1.5/src');
  const files = readdirSync(lua).filter((name) => name.endsWith('.c') && !unused.includes(name));
  const output = join(folder, 'lua.wasm');
  // Our folder comes first, because its setjmp.h replaces that of the system.
  const sources = [...own.filter((path) => path.endsWith('.c')), ...files.sort().map((name) => join(lua, name))];
  run('clang', [...flags, `-I${target}`, `-I${lua}`, '-o', output, ...sources], folder);
  const module = readFileSync(output);
  writeFileSync(
    join(target, 'lua.wasm'),
    Buffer.concat([
      withFuel(module),
      section('variables', String(variablesOf(module))),
      section('sources', sourcesDigest()),
    ]),
  );
  console.log('wrote packages/server/lua/lua.wasm');
} finally {
  rmSync(folder, { recursive: true, force: true });
}

/** The digest of everything that decides the result, in the form that lua-sources.test.ts checks. */
function sourcesDigest() {
  const hash = createHash('sha256');
  const scripts = ['build-lua.mjs', 'wasm-fuel.mjs'].map((name) => new URL(name, import.meta.url));
  for (const path of [...own, ...scripts]) hash.update(readFileSync(path));
  return hash.digest('hex');
}

/** A custom section of WebAssembly. All lengths are below 128, so they have one byte. */
function section(name, text) {
  return Buffer.from(`\0${String.fromCharCode(1 + name.length + text.length, name.length)}${name}${text}`);
}
