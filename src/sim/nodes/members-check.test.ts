import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConfState } from '#raft';
import type { Connections } from '../platform/connections.ts';
import type { Member } from './member.ts';
import { MembersCheck } from './members-check.ts';

/** Node 1 leads in term 2, and applies the removal of node 3. Their link has worked for `calmMs`. */
function remove({ term, calmMs }: { readonly term: number; readonly calmMs: number }, uptimeMs = 60_000): void {
  const log = { status: () => ({ role: 'leader', term: 2 }) };
  const member = { node: { replica: { log } }, process: { awakeMs: 60_000 }, uptimeMs } as Member;
  const connections = { calmMs: () => calmMs } as unknown as Connections;
  const check = new MembersCheck(new Map([1, 2, 3].map((id) => [id, member])), connections);
  const confState = (...voters: number[]) => ({ voters, learners: [] }) as unknown as ConfState;
  check.changed(1, { index: 1, term: 1 }, confState(1, 2, 3));
  check.changed(1, { index: 2, term }, confState(1, 2));
}

test('a leader may remove a silent node, but not one that responds', () => {
  assert.doesNotThrow(() => remove({ term: 2, calmMs: 0 }));
  assert.doesNotThrow(() => remove({ term: 2, calmMs: 60_000 }, 8), 'its start has only just finished');
  assert.throws(() => remove({ term: 2, calmMs: 60_000 }), { check: 'members' });
});

test('a new leader may commit the removal of a node that an earlier leader found silent', () => {
  assert.doesNotThrow(() => remove({ term: 1, calmMs: 60_000 }));
});
