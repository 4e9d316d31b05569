import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateFilledStore } from './filled-store.ts';

for (const disk of ['false', 'true'])
  test(`a change of both the limit and the policy evicts nothing in between (disk: ${disk})`, async () => {
    assert.equal((await simulateFilledStore({ seed: 1, case: { disk } })).violation, undefined);
  });
