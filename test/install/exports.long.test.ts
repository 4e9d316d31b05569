/** Programs that use a released export keep working. `UPDATE=1` adds the new exports of the archive to the list, and never removes one. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));
const listFile = join(root, 'test/install/exports.txt');
const manifestOf = (folder: string) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));

/** The names in a file of declarations, which include the types. */
function declaredIn(file: string): string[] {
  const text = readFileSync(file, 'utf8').replace(/\/\*[\s\S]*?\*\//g, '');
  const all = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found]) => found!);
  return [
    ...all(/^export (?:type )?\{([^}]*)\}/gm).flatMap((list) => list.match(/\w+(?=\s*(,|$))/g) ?? []),
    ...all(/^export (?:declare )?(?:abstract )?(?:function|class|const|interface|type) (\w+)/gm),
  ];
}

/** The exports of each entry point. A name that is only a type ends with a question mark. */
async function exportsOf(folder: string, name: string): Promise<[entry: string, names: string[]][]> {
  const found: [string, string[]][] = [];
  const { exports } = manifestOf(folder);
  for (const entry of Object.keys(exports)) {
    const { types, import: code } = exports[entry];
    if (!types) continue;
    const values = Object.keys(await import(pathToFileURL(join(folder, code)).href));
    const required = exports[entry].require && createRequire(import.meta.url)(join(folder, exports[entry].require));
    for (const value of required ? values : []) assert.ok(value in required, `require of ${entry} lacks ${value}`);
    const onlyTypes = declaredIn(join(folder, types.default)).filter((one) => !values.includes(one));
    found.push([name + entry.slice(1), [...values, ...onlyTypes.map((one) => `${one}?`)]]);
  }
  return found;
}

test('each entry point of the archive has the exports of its list', async () => {
  const present = new Map(await exportsOf(root, 'dcache'));
  const listed = new Map<string, string[]>();
  for (const block of readFileSync(listFile, 'utf8').split('\n\n')) {
    const [entry, ...names] = block.match(/\S+/g) ?? [];
    if (entry) listed.set(entry, names);
  }
  const lacking = (some: typeof listed, others: typeof listed): string[] =>
    [...some].flatMap(([entry, names]) =>
      names.filter((name) => !others.get(entry)?.includes(name)).map((name) => `${entry}: ${name}`),
    );
  assert.deepEqual(lacking(listed, present), []);
  if (process.env['UPDATE']) {
    const wrapped = (names: string[]): string => `${names.sort().join(' ')} `.replace(/(.{1,130}) /g, '  $1\n');
    writeFileSync(listFile, [...present].map(([entry, names]) => `${entry}\n${wrapped(names)}`).join('\n'));
  } else assert.equal(lacking(present, listed).join(), '', `add these with UPDATE=1: ${lacking(present, listed)}`);
});
