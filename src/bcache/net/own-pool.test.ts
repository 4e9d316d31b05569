import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ListedMember, Serf } from '#serf';
import { OwnPool } from './own-pool.ts';
import { incarnationTag } from './tags.ts';

/** Without `peers`, the member has no pool tags. */
function member(name: string, incarnation: string, peers?: readonly string[]): ListedMember {
  const poolTags = peers && new OwnPool(peers, false, () => undefined).tags;
  return { name, tags: new Map(Object.entries({ [incarnationTag]: incarnation, ...poolTags })) };
}

function poolWith(known: ListedMember): OwnPool {
  const serf = { member: (name: string) => (name === known.name ? known : undefined), members: () => [known] };
  return new OwnPool([], false, () => serf as unknown as Serf);
}

test('a member without pool tags is recognized after a partition, but another process with its name is not', () => {
  const pool = poolWith(member('a', '1'));
  assert.deepEqual([pool.isOwnMember(member('a', '1')), pool.isOwnMember(member('a', '2'))], [true, false]);
});

test('equal peer addresses identify a pool, but equal host names and empty lists do not', () => {
  const isOwn = (peers: string[]): boolean =>
    poolWith(member('a', '1', peers)).isOwnMember(member('b', '2', peers.toReversed()));
  assert.deepEqual([['127.0.0.1:1', '127.0.0.1:2'], ['cache:1'], []].map(isOwn), [true, false, false]);
});
