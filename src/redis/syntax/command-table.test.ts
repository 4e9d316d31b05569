import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { commands } from '../connection/table.ts';

test('every command is found by its name in any case', () => {
  for (const [name, command] of commands)
    for (const given of [name, name.toUpperCase(), name[0]!.toUpperCase() + name.slice(1)])
      assert.equal(commands.lookup(utf8(given)), command, given);
});

test('similar names are no commands', () => {
  // The last ones have the hash of GET, and the Kelvin sign is a capital k for Unicode.
  for (const given of ['', 'ge', 'gett', 'get\0', 'get'.repeat(100), 'gd\u0093', 'f\u0084t', '\u212Aeys'])
    for (const encoding of ['latin1', 'utf8'] as const)
      assert.equal(commands.lookup(Buffer.from(given, encoding)), undefined, given);
});
