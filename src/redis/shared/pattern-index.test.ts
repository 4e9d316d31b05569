import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seedCount } from '#testing';
import { matches } from '../syntax/glob.ts';
import { PatternIndex } from './pattern-index.ts';

test('the candidates for a text contain each pattern that matches it once, and no deleted one', async () => {
  const part = fc.constantFrom('a', 'b', 'ab', 'abab', '*', '*', '?', '[ab]', '[^a]', '\\a', '\\*', '\\', '[', ']');
  const pattern = fc.array(part, { maxLength: 5 }).map((parts) => parts.join(''));
  await fc.assert(
    fc.property(
      fc.uniqueArray(pattern, { minLength: 30, maxLength: 60 }),
      fc.stringMatching(/^[ab*\\]{0,8}$/),
      (all, text) => {
        const index = new PatternIndex();
        for (const one of all) index.add(one);
        for (const one of all.slice(0, 5)) index.delete(one);
        const matching = (some: readonly string[]): string[] =>
          some.filter((one) => matches(Buffer.from(one), Buffer.from(text))).sort();
        assert.deepEqual(matching(index.candidates(text)), matching(all.slice(5)));
      },
    ),
    { numRuns: seedCount(300, 100) },
  );
});

test('of many patterns, few are candidates, wherever they differ', () => {
  for (const form of ['user:N:*', '*:N', '*:N:*', 'news.*.N', 'N:updates:*', '__keyspace@0__:session:N*']) {
    const index = new PatternIndex();
    for (let n = 0; n < 20_000; n++) index.add(form.replace('N', `${n}`));
    const { length } = index.candidates(form.replace('N', '12345').replaceAll('*', 'x'));
    assert.ok(length >= 1 && length < 200, `${length} candidates for ${form}`);
  }
});
