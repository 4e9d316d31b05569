import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '#base';
import { boundaryTexts, toCharacter } from '#testing';
import { FunctionLibraries, type FunctionLibrary, functionFlags, parseLibraryName } from './function-libraries.ts';

const library = (name: string, ...functions: readonly string[]): FunctionLibrary => ({
  name,
  code: utf8(`#!lua name=${name}\n`),
  functions: functions.map((one) => ({ name: one, description: undefined, flags: [] })),
});

test('the first line of a library has the errors of Redis 7.0.15', () => {
  for (const [line, error] of [
    ['return 1', 'ERR Missing library metadata'],
    ['#!lua name=x', 'ERR Invalid library metadata'],
    ['#!lua name="x\n', 'ERR Invalid library metadata'],
    ['#!lua\n', 'ERR Library name was not given'],
    ['#!lua name=x foo=1\n', 'ERR Invalid metadata value given: foo=1'],
    ['#!lua name=x name=y\n', 'ERR Invalid metadata value, name argument was given multiple times'],
    ['#! name=x\n', "ERR Engine '' not found"],
  ] as const)
    assert.throws(() => parseLibraryName(utf8(line)), { message: error });
  assert.equal(parseLibraryName(utf8('#!LUA NAME="a_1"\nreturn')), 'a_1');
});

test('libraries are the same after storing them', () => {
  const one = {
    ...library('one'),
    functions: [{ name: 'f', description: 'é', flags: ['no-writes', 'allow-cross-slot-keys'] as const }],
  };
  const stored = FunctionLibraries.decode(new FunctionLibraries([one, library('two', 'g', 'h')]).encode());
  assert.equal(stored.functionCount, 3);
  assert.deepEqual(stored.find('F')?.[1], one.functions[0]);
  assert.deepEqual(
    stored.without('two')?.all.map(({ name, functions }) => ({ name, functions })),
    [{ name: 'one', functions: one.functions }],
  );
  assert.equal(stored.without('Two'), undefined);
  assert.throws(() => FunctionLibraries.decode(Uint8Array.of(2)), /newer version/);
});

test('two functions of all libraries cannot have the same name', () => {
  const before = new FunctionLibraries([library('one', 'f')]);
  assert.throws(() => before.with([library('two', 'F')], true), { message: 'ERR Function F already exists' });
  assert.throws(() => before.with([library('one', 'g')], false), { message: 'ERR Library one already exists' });
  assert.equal(before.with([library('one', 'g')], true).find('f'), undefined);
  const many = Array.from({ length: 1_001 }, (_, at) => library(`l${at}`, `f${at}`));
  assert.throws(() => before.with(many, false), /at most 1000 libraries/);
});

test('any libraries are decoded as they were encoded', async () => {
  const text = fc.oneof(fc.constantFrom(...boundaryTexts), fc.string({ unit: fc.nat().map(toCharacter) }));
  const plain = { noNullPrototype: true } as const;
  const one = fc.record(
    { name: text, description: fc.option(text, { nil: undefined }), flags: fc.subarray([...functionFlags]) },
    plain,
  );
  const libraries = fc.array(fc.record({ name: text, code: fc.uint8Array(), functions: fc.array(one) }, plain), {
    maxLength: 4,
  });
  await fc.assert(
    fc.property(libraries, (any) => {
      // The names of functions must differ.
      const all = any.map((library, i) => ({
        ...library,
        functions: library.functions.map((own, j) => ({ ...own, name: `${own.name}:${i}:${j}` })),
      }));
      assert.deepEqual(FunctionLibraries.decode(new FunctionLibraries(all).encode()).all, all);
    }),
  );
});
