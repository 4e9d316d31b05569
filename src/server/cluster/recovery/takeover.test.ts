import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasMissedTakeover, takeoverTermOf } from './takeover.ts';

const before = { term: 7, lastTerm: 7, lastIndex: 100 };
const first = takeoverTermOf(before) + 1;

test('a takeover abandons earlier logs, but neither new nodes nor survivors that have only stored its term', () => {
  assert.equal(hasMissedTakeover(before, first), true);
  assert.equal(hasMissedTakeover(before, 1_000_000), false);
  assert.equal(hasMissedTakeover({ term: 0, lastTerm: 0, lastIndex: 0 }, first), false);
  assert.equal(hasMissedTakeover({ ...before, term: first }, first + 1), false);
});

test('a second takeover abandons the survivors of the first', () => {
  const survivor = { term: first, lastTerm: first, lastIndex: 200 };
  assert.equal(hasMissedTakeover(survivor, takeoverTermOf(survivor) + 1), true);
});
