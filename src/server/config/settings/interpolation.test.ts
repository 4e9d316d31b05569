// biome-ignore-all lint/suspicious/noTemplateCurlyInString: configuration files name variables in this way.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { interpolate } from './interpolation.ts';

const variables = {
  environment: { A: 'a', EMPTY: '', FINAL: '$A' },
  file: { B: '${A}b', QUOTED: '$A', LOOP: '${LOOP}' },
  quoted: new Set(['QUOTED']),
};

test('each operator of Compose tells a set, an empty and an unset variable apart', () => {
  const expected = {
    '': ['a', '', undefined],
    ':-x': ['a', 'x', 'x'],
    '-x': ['a', '', 'x'],
    ':?x': ['a', undefined, undefined],
    '?x': ['a', '', undefined],
    ':+x': ['x', '', ''],
    '+x': ['x', 'x', ''],
  };
  for (const [operator, values] of Object.entries(expected)) {
    const results = ['A', 'EMPTY', 'UNSET'].map((name) => interpolate(`\${${name}${operator}}`, variables, false));
    assert.deepEqual(
      results.map(({ text, missing }) => (missing.length > 0 ? undefined : text)),
      values,
      operator,
    );
  }
});

test('placeholders nest, and other dollar signs stay', () => {
  for (const [template, text] of [
    ['$A/$B', 'a/ab'],
    ['${UNSET:-${EMPTY:-$B}}/${A:-${UNSET:?}}', 'ab/a'],
    ['${UNSET:-{url}}', '{url}'],
    ['$$A $1 $', '$A $1 $'],
    ['$FINAL $QUOTED', '$A $A'],
    ['${LOOP} $constructor ${A:-', '${LOOP} $constructor ${A:-'],
  ])
    assert.equal(interpolate(template!, variables, false).text, text);
});

test('variables that multiply each other leave a placeholder', () => {
  const file = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`V${at}`, `\${V${at + 1}}`.repeat(9)]));
  assert.ok(interpolate('$V0', { environment: { V50: 'x' }, file }, false).text.includes('${'));
});
