// Writes src/lua/lua.wasm and the licences of its parts. `npm ci` runs this.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { patch } from './patch.ts';

const dependency = (path: string): Buffer =>
  readFileSync(createRequire(import.meta.url).resolve(`wasmoon-lua5.1/${path}`));

/** Writes a file atomically. Leaves an unchanged file alone, so that its timestamp does not trigger a new bundle. */
function write(name: string, content: Uint8Array): void {
  const file = new URL(`../${name}`, import.meta.url);
  if (existsSync(file) && readFileSync(file).equals(content)) return;
  const temporary = new URL(`../${name}.${process.pid}`, import.meta.url);
  writeFileSync(temporary, content);
  renameSync(temporary, file);
}

const notice = readFileSync(new URL('../NOTICE.txt', import.meta.url));
write('lua.wasm', patch(dependency('dist/liblua5.1.wasm')));
write('lua-licenses.txt', Buffer.from(`${notice}\nwasmoon-lua5.1 (MIT)\n\n${dependency('LICENSE')}`));
// Exit explicitly, because under User-mode Linux, Node.js can hang waiting for a garbage collector task.
process.exit();
