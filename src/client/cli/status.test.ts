import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClientErrorReason } from '../errors/connect-fault.ts';
import { ClientError } from '../errors/errors.ts';
import { fetchClusterStatus } from './status.ts';

/** The fault of a cluster in which only the follower `b` tells its status. */
async function faultWith(reason: ClientErrorReason, leader: string | undefined): Promise<string | undefined> {
  const servers = [...'abc'].map((id) => ({ id, rpcAddr: id, voteStatus: 'Voter' }));
  const status = async (id: string) => {
    if (id !== 'b') throw new ClientError('unavailable', 'no status', { reason });
    return { id, role: 'follower', leader, servers };
  };
  const client = { servers: async () => servers, admin: { status } };
  return (await fetchClusterStatus(client as never, ['b'], new AbortController().signal)).fault?.reason;
}

test('voters without gRPC are not taken for a lost majority while the others know a leader', async () => {
  assert.equal(await faultWith('grpc-disabled', 'a'), undefined);
  assert.equal(await faultWith('grpc-disabled', undefined), 'no-leader');
  assert.equal(await faultWith('refused', 'a'), 'no-leader');
});

test('a token that may not see the status gets that error, instead of a lost majority', async () => {
  const error = new ClientError('forbidden', 'the token is limited to a prefix');
  const servers = [{ id: 'a', rpcAddr: 'a', voteStatus: 'Voter' }];
  const client = { servers: async () => servers, admin: { status: () => Promise.reject(error) } };
  await assert.rejects(fetchClusterStatus(client as never, ['a'], new AbortController().signal), error);
});
