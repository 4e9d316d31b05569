import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import type { EngineLink } from './engine-link.ts';
import { fetchPlacement } from './placement.ts';

/** Each argument lists the slots that one primary reports for itself. */
async function signatureOf(...shards: readonly string[]): Promise<string | undefined> {
  const primaries = shards.map((slots) => ({
    read: async ([name]: readonly string[]) =>
      utf8(name === 'INFO' ? 'run_id:a' : `id host:1@2 myself,master - 0 0 1 connected ${slots}\n`),
  }));
  const link = { isCluster: true, assignedSlots: 16_384, currentPrimaries: async () => primaries };
  return (await fetchPlacement(link as unknown as EngineLink)).signature;
}

test('a placement has no signature while a slot is migrating or its owner is unknown, and another one afterwards', async () => {
  const [before, after] = [await signatureOf('0-99', '100-16383'), await signatureOf('0-98', '99 100-16383')];
  assert.ok(before !== undefined && after !== undefined && before !== after);
  assert.equal(await signatureOf('0-99 [99->-id]', '100-16383 [99-<-id]'), undefined);
  assert.equal(await signatureOf('0-98', '100-16383'), undefined);
});
