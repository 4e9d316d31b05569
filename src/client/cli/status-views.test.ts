import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatSummary } from '../output/format.ts';
import { fetchClusterStatus } from './status.ts';

/** The status of the voters a, b and c. `names` are the nodes that respond at their addresses. */
function statusWith(names: string, faultTolerance?: object) {
  const servers = [...'abc'].map((id, at) => ({ id, rpcAddr: String(at), voteStatus: 'Voter' }));
  const status = async (at: number) => ({
    id: names[at],
    role: names[at] === 'a' ? 'leader' : 'follower',
    leader: 'a',
    servers,
    faultTolerance,
  });
  return fetchClusterStatus(
    { servers: async () => servers, admin: { status } } as never,
    [],
    new AbortController().signal,
  );
}

test('a node at the address of a dead member does not hide that member', async () => {
  const { views, fault } = await statusWith('abb');
  assert.deepEqual([views[2], fault], [{ id: 'c', rpcAddr: '2', error: 'b now has this address' }, undefined]);
});

test('an outage that the leader reports is a fault, and the summary has its warnings in place of a promise', async () => {
  const { views, fault } = await statusWith('abc', { toleratedFailures: 0, outage: 'stalled', warnings: ['b hangs'] });
  assert.deepEqual([fault?.code, fault?.message], ['unavailable', 'stalled']);
  assert.deepEqual(formatSummary(views as never), ['b hangs']);
});
