import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { checkPattern, limitedMatcher, matches } from './glob.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');

test('a pattern gives the same result for long and short texts', async () => {
  // No pattern contains the separator, so `pattern|*` matches the long text exactly if `pattern` matches its first
  // part.
  const tail = `|${'x'.repeat(70_000)}`;
  const part = fc.constantFrom('a', 'b', 'c', '*', '?', '[ab]', '[^a]', '[a-b]', '\\a', '\\*', '[b', '[]', '**');
  await fc.assert(
    fc.property(fc.array(part, { maxLength: 8 }), fc.stringMatching(/^[abc*]{0,8}$/), (parts, text) => {
      const pattern = parts.join('');
      // A class without its closing bracket would contain the separator.
      if (/\[b(?!\])|\[\]/.test(pattern)) return;
      assert.equal(
        matches(bytes(`${pattern}|*`), bytes(text + tail)),
        matches(bytes(`${pattern}|*`), bytes(`${text}|x`)),
      );
    }),
    { numRuns: 500 },
  );
});

test('the longest pattern and a text of ten times the longest key are compared in one pass', () => {
  const pattern = bytes(`*${'a'.repeat(1_000)}b`);
  const text = bytes('a'.repeat(655_360));
  checkPattern(pattern);
  for (let i = 0; i < 5; i++) assert.equal(matches(pattern, text), false);
  assert.equal(matches(pattern, bytes(`${'a'.repeat(655_360)}b`)), true);
  assert.throws(() => checkPattern(bytes('a'.repeat(1_025))), /the pattern must be at most 1024 bytes, got 1025/);
});

test('a command cannot match without a limit, but a final star costs nothing', () => {
  const text = bytes('a'.repeat(8 * 1_048_576));
  const begins = limitedMatcher(bytes('aa*'), 'advice');
  for (let i = 0; i < 100; i++) assert.ok(begins(text));
  assert.throws(() => limitedMatcher(bytes(`*${'a'.repeat(1_000)}b`), 'advice')(text), /would block the node; advice$/);
});

test('an escaped bracket does not end a class that has already matched', () => {
  assert.deepEqual(
    ['a', ']', 'a]'].map((text) => matches(bytes('[a\\]]'), bytes(text))),
    [true, true, false],
  );
});
