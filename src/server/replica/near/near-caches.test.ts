import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8 } from '#base';
import { CommandType, DcacheError } from '#protocol';
import { del, set } from '#state/testing';
import { turn } from '#testing';
import { Keeper, Leader } from '../../test/leader.ts';

/** A leader with a client that has a valid lease and has cached a key. */
async function keeping(): Promise<{ readonly leader: Leader; readonly keeper: Keeper }> {
  const leader = new Leader();
  await leader.write('a', '1');
  const keeper = new Keeper(leader);
  await leader.apply();
  assert.deepEqual(keeper.ask(), { leaseRequestId: 1, leaseMs: 300 });
  assert.equal(await keeper.read('a'), true);
  return { leader, keeper };
}

const keysOf = ({ told }: Keeper): readonly string[] => (told.at(-1)?.keys ?? []).map(fromUtf8);

test('a write is appended to the log when all clients have dropped its key', async () => {
  const { leader, keeper } = await keeping();
  const written = leader.commit.append(set('a', '2'));
  const other = leader.commit.append(set('b', '2'));
  await turn();
  assert.equal(leader.waiting, 1, 'the one that nobody keeps');
  assert.deepEqual(keysOf(keeper), ['a']);
  assert.equal(await keeper.read('a'), false, 'it is being written');
  await leader.apply();
  await other;
  keeper.cache.receive({ leaseRequestId: 0, acknowledgedId: 1 });
  await turn();
  assert.equal(await keeper.read('a'), false);
  await leader.apply();
  await written;
  assert.equal(await keeper.read('a'), true);
  assert.equal(leader.machine.get('a'), '2');
});

test('a client that does not answer delays a write at most until its lease expires', async () => {
  const { leader, keeper } = await keeping();
  void leader.commit.append(set('a', '2'));
  const second = leader.commit.append(del('a'));
  leader.clock.pass(299);
  await turn();
  assert.equal(leader.waiting, 0);
  leader.clock.pass(50);
  await turn();
  assert.equal(leader.waiting, 1);
  await leader.apply();
  await second;
  await leader.write('a', '3');
  assert.equal(keeper.told.filter(({ keys }) => keys).length, 1, 'it is told once');
  assert.equal(await keeper.read('a'), true);
  // Without a lease, the client uses no cached value.
  await leader.write('a', '4');
  assert.equal(leader.clock.pendingTimers, 0);
});

test('cached keys count until the lease expires, even if the client has disconnected', async () => {
  const { leader, keeper } = await keeping();
  leader.near.close(keeper.cache);
  const written = leader.commit.append(set('a', '2'));
  await turn();
  assert.equal(leader.waiting, 0);
  leader.clock.pass(331);
  await leader.apply();
  await written;
  assert.deepEqual([leader.near.size, leader.near.keyCount], [0, 0]);
});

test('nothing may be cached until all writes are applied that were not tracked or have an unknown outcome', async () => {
  const leader = new Leader();
  await leader.write('a', '1');
  const early = leader.commit.append(set('a', '2'));
  const keeper = new Keeper(leader);
  assert.equal(await keeper.read('a'), false);
  await leader.apply();
  await early;
  assert.equal(await keeper.read('a'), true);
  keeper.ask();
  const lost = leader.commit.append(set('b', '1'));
  leader.fault = new DcacheError('unknown-outcome', 'no quorum');
  await Promise.all([assert.rejects(lost, { code: 'unknown-outcome' }), leader.apply()]);
  assert.equal(await keeper.read('a'), false);
  leader.fault = undefined;
  await leader.apply();
  leader.clock.pass(500);
  await leader.apply();
  assert.equal(await keeper.read('a'), true);
});

test('a write of several keys waits for each of them, and a clear for all keys', async () => {
  const { leader, keeper } = await keeping();
  await leader.write('b', '1');
  await keeper.read('b');
  const sets = ['b', 'c'].map((key) => ({ ...set(key, '2'), key: Buffer.from(key) }));
  for (const [command, keys] of [
    [{ type: CommandType.transaction, checks: [], writes: sets }, ['b']],
    [{ type: CommandType.clear }, ['a']],
  ] as const) {
    const written = leader.commit.append(command as Parameters<Leader['commit']['append']>[0]);
    await turn();
    assert.equal(leader.waiting, 0);
    assert.deepEqual(keysOf(keeper), keys);
    assert.equal(await keeper.read('b'), false);
    keeper.cache.receive({ leaseRequestId: 0, acknowledgedId: keeper.told.at(-1)!.invalidationId! });
    await leader.apply();
    await written;
  }
});

test('clients drop expired keys, and a new write of such a key waits for that', async () => {
  const { leader, keeper } = await keeping();
  leader.machine.apply({ type: CommandType.clear });
  leader.near.onKeyChanged(Buffer.from('a'));
  assert.deepEqual(keysOf(keeper), ['a']);
  const written = leader.commit.append(set('a', '2'));
  await turn();
  assert.equal(leader.waiting, 0);
  keeper.cache.receive({ leaseRequestId: 0, acknowledgedId: 1 });
  await leader.apply();
  await written;
});

test('only the leader grants leases, and a former leader ends them with an error', async () => {
  const { leader, keeper } = await keeping();
  leader.isLeader = false;
  leader.near.closeAll();
  assert.equal((keeper.fault as DcacheError).code, 'not-leader');
  assert.throws(() => new Keeper(leader), { code: 'not-leader' });
});

test('after the restart of a node that was the only voter, writes are delayed', async () => {
  const leader = new Leader();
  leader.near.delayWrites(300);
  const written = leader.commit.append(set('a', '1'));
  await turn();
  assert.equal(leader.waiting, 0);
  leader.clock.pass(300);
  await leader.apply();
  await written;
  await leader.write('a', '2');
});
