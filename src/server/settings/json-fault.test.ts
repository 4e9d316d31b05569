import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { findJsonFault } from './json-fault.ts';

/** The error for a text, with `^` at its position in the text. */
function told(text: string): string | undefined {
  const fault = findJsonFault(text);
  return fault && `${text.slice(0, fault.offset)}^${text.slice(fault.offset)}: ${fault.message}`;
}

test('each kind of mistake is reported with its position and cause', () => {
  for (const [marked, cause] of [
    ['{"a": 1,^}', 'does not allow a comma before }'],
    ['[1, 2,\n^]', 'expected a value'],
    ['{"a": 1^', 'unexpected end'],
    ['{"a": [1, 2^}', 'a comma'],
    ['{"a": 1 ^"b": 2}', 'a comma'],
    ['{"a" ^1}', 'a colon'],
    ["{^'a': 1}", 'double quotes'],
    ['{^a: 1}', 'double quotes'],
    ['{\n^// no\n"a": 1}', 'does not allow comments'],
    ['{"a": ^NaN}', 'NaN is not a JSON value'],
    ['{"a": ^-Infinity}', 'Infinity is not a JSON value'],
    ['{"a": ^truely}', 'invalid JSON'],
    ['{"a": 0^9}', 'a comma'],
    ['{"a": ^1.}', 'invalid JSON number'],
    ['{"a": ^"\\x"}', 'write a backslash as \\\\'],
    ['{"a": ^"\\u12"}', 'four hex digits'],
    ['{"a": ^"b\tc"}', 'control character'],
    ['{"a": ^"b\nc"}', 'unterminated string'],
    ['{"a": 1, "b": {"c": 1, ^"c": 2}}', 'the key "c" occurs twice'],
    ['{"a": 1, ^"\\u0061": 2}', 'the key "a" occurs twice'],
    ['{} ^{}', 'unexpected text after'],
    [' \n^', 'unexpected end'],
  ] as const) {
    const message = told(marked.replace('^', '')) ?? 'no fault';
    assert.ok(message.startsWith(`${marked}: `) && message.includes(cause), message);
  }
  assert.match(told('['.repeat(100_000)) ?? '', /nested more than 100 deep$/);
});

test('a text has a fault exactly if JSON.parse refuses it', async () => {
  const parses = (text: string): boolean => {
    try {
      JSON.parse(text);
      return true;
    } catch {
      return false;
    }
  };
  await fc.assert(
    fc.property(
      fc.json({ maxDepth: 4 }),
      fc.nat(),
      fc.constantFrom('', ...'{}[],:"\\x-0e. \t\n\u0001'),
      (json, at, put) => {
        assert.equal(findJsonFault(json), undefined);
        // Adds, removes or changes one character.
        const place = at % (json.length + 1);
        const changed = json.slice(0, place) + put + json.slice(place + (put === '' ? 1 : at % 2));
        const fault = findJsonFault(changed);
        if (fault?.message.endsWith('occurs twice')) return;
        assert.equal(fault === undefined, parses(changed), JSON.stringify(changed));
        if (fault) assert.ok(fault.offset >= 0 && fault.offset <= changed.length);
      },
    ),
    { numRuns: 2_000 },
  );
});
