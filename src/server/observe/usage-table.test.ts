import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UsageTable } from './usage-table.ts';

test('only the most recent callers are kept, and the total of their token includes the others', () => {
  const table = new UsageTable({ wallMs: () => 1 });
  for (let n = 0; n < 5_000; n++) table.open('shop', 'http', `host-${n}:4000`).counts.requests++;
  const hosts = table.callers().map(({ host }) => host);
  assert.equal(hosts.length, 1_000);
  assert.ok(hosts.includes('host-4999'));
  assert.equal(table.tokens([])[0]!.requests, 5_000);
});
