import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ByteWriter, type Clock, CollectionType, hostLimits, silentLogger, systemClock, utf8 } from '#base';
import {
  CommandType,
  DcacheError,
  encodeLogEntry,
  type ItemsOperation,
  ItemsOperationType,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import { MemoryStorage } from '#raft';
import { CacheStateMachine, writeIdentity } from '#state';
import { until } from '#testing';
import { featureLevel } from '../cluster/peers/handshake.ts';
import { resolveOptions } from '../config/settings/options.ts';
import { oldestLevel } from '../log/feature-gate.ts';
import type { Admission } from '../log/write-batcher.ts';
import { LeaseView } from './lease/lease-view.ts';
import { Replica } from './replica.ts';
import type { Links, PartOptions } from './replica-options.ts';

/** A node that will bootstrap a cluster. A node of the oldest supported version waits in gossip, unless `isAlone`. */
function newReplica(
  clock: Clock,
  isAlone: boolean,
  options: Pick<PartOptions, 'checkWrite' | 'isEmbedded'> = {},
  backup?: string,
): Replica {
  const identity = new ByteWriter();
  writeIdentity(identity, { name: 'founder', rpcAddr: 'founder:9200' });
  const tags = new Map(Object.entries({ raft_id: '2', cluster: 'c', rpc_addr: 'old:9200' }));
  const nothing = (): void => {};
  const links: Links = {
    accept: nothing,
    start: nothing,
    stop: async () => {},
    send: nothing,
    sendSnapshotPiece: () => false,
    sendSnapshotAck: () => false,
    sendFrame: () => 'no-link',
    sendInOrder: () => 'no-link',
    ensureConnected: () => true,
    reset: () => {},
    probeHost: async () => true,
    featureOf: () => oldestLevel,
  };
  return new Replica({
    settings: resolveOptions({ id: 'founder', http: true, ...(backup ? { backup } : {}) }),
    localNode: {
      openLog: { storage: new MemoryStorage(), raftId: 1, cluster: 'c' },
      serf: { members: () => (isAlone ? [] : [{ name: 'old', status: 'alive', port: 9000, tags }]) },
      identity: () => identity.copy(),
      announce: nothing,
      noClusterAdvice: undefined,
    },
    makeStateMachine: (onStamp) => new CacheStateMachine({ maxBytes: 1_048_576 }, onStamp),
    connect: () => links,
    observeRead: nothing,
    isCaughtUp: () => true,
    clock,
    logger: silentLogger,
    onFatal: assert.ifError,
    ...options,
  });
}

async function startAlone(t: TestContext): Promise<Replica> {
  const replica = newReplica(systemClock, true);
  t.after(() => {
    replica.stopTasks();
    return replica.stop();
  });
  await replica.start(true);
  return replica;
}

const listUpdate = (key: string, operation: ItemsOperation, replaces = false): UpdateCommand => ({
  type: CommandType.update,
  key: utf8(key),
  update: { type: UpdateType.items, collection: CollectionType.list, event: 'rpush', operation, replaces },
});
const sorting = { order: 'number', isDescending: false, offset: 0, most: -1 } as const;

test('a founder writes its first entries before it adds a node that waits, which may run an earlier version', async () => {
  const replica = newReplica(systemClock, false);
  try {
    await replica.start(true, async () => {
      await replica.router.write({ type: CommandType.clear });
      replica.linkUp(2, undefined);
      await replica.router.write({ type: CommandType.clear });
      await replica.router.write({ type: CommandType.raise, level: featureLevel });
    });
    assert.deepEqual([replica.stateMachine.level, replica.log.otherMemberIds()], [featureLevel, []]);
  } finally {
    replica.stopTasks();
    await replica.stop();
  }
});

test('a cluster switches to the current eviction algorithm after its first eviction', async (t) => {
  const replica = await startAlone(t);
  const { level } = replica.stateMachine;
  const write = (key: string) =>
    replica.router.write({ type: CommandType.set, key: utf8(key), value: new Uint8Array(100_000), ttlMs: 0, flags: 0 });
  for (let at = 0; at < 20; at++) await write(`key ${at}`);
  assert.ok(replica.stateMachine.store.stats().evictions > 0);
  await until('it switches', () => replica.stateMachine.level > level);
});

test('a write that the owner of the replica rejects does not change the state', async (t) => {
  const replica = newReplica(systemClock, true, {
    checkWrite: ({ type }) => {
      if (type === CommandType.set) throw new DcacheError('busy', 'the backup is too far behind');
    },
  });
  t.after(() => {
    replica.stopTasks();
    return replica.stop();
  });
  await replica.start(true);
  const key = utf8('key');
  const write = async () => replica.router.write({ type: CommandType.set, key, value: key, ttlMs: 0, flags: 0 });
  await assert.rejects(write, /too far behind/);
  assert.equal(replica.stateMachine.read(key), undefined);
});

test('a write waits until near caches have dropped its key', async (t) => {
  const replica = await startAlone(t);
  const cleared = Promise.withResolvers<void>();
  const admit = t.mock.method(replica.near, 'admit', () => undefined as Admission | undefined);
  admit.mock.mockImplementationOnce(() => ({ cleared: cleared.promise, end: () => {} }));
  const write = (key: Uint8Array) =>
    replica.router.write({ type: CommandType.set, key, value: key, ttlMs: 0, flags: 0 });
  const held = write(utf8('cached'));
  await write(utf8('other'));
  assert.equal(replica.stateMachine.read(utf8('cached')), undefined);
  cleared.resolve();
  await held;
});

test('a long update is prepared before it is applied', async (t) => {
  const replica = await startAlone(t);
  const onBegin = t.mock.fn(replica.stateMachine.preparations.onBegin);
  replica.stateMachine.preparations.onBegin = onBegin;
  const elements = new Array(2_000).fill(utf8('1'));
  await replica.router.write(listUpdate('list', { type: ItemsOperationType.insert, at: -1, elements }));
  await replica.router.write(
    listUpdate('sorted', { type: ItemsOperationType.sort, from: utf8('list'), ...sorting }, true),
  );
  assert.ok(onBegin.mock.callCount() > 0);
});

test('other threads read under the lease only while requests are admitted', async (t) => {
  const replica = await startAlone(t);
  const view = new LeaseView(replica.leaseTable.memory, systemClock, () => {});
  const canRead = (): boolean => {
    replica.leaseTable.open({ monotonicMs: Number.POSITIVE_INFINITY, wallMs: Number.POSITIVE_INFINITY }, 0);
    return view.checkOpen();
  };
  replica.serving.setAvailability({ kind: 'unavailable', reason: 'replaced' });
  assert.equal(canRead(), false);
  replica.serving.setAvailability({ kind: 'normal' });
  assert.equal(canRead(), true);
  replica.serving.close();
  assert.equal(canRead(), false);
});

test('replaying a backup does not advance log time, because the founder may set its time back', async () => {
  const replica = newReplica(systemClock, true);
  const stampMs = systemClock.wallMs() + 86_400_000;
  await replica.replaceState(async () => {
    replica.stateMachine.apply({ data: encodeLogEntry({ stampMs, commands: [{ type: CommandType.clear }] }) });
    assert.ok(replica.time.nowMs() < stampMs);
    return true;
  });
});

test('a sort is rejected if an unapplied write makes its source too large, and the source stays writable', async (t) => {
  const replica = await startAlone(t);
  const push = (key: string, count: number) =>
    replica.router.write(
      listUpdate(key, { type: ItemsOperationType.insert, at: -1, elements: new Array(count).fill(utf8('1')) }),
    );
  // A list above the limit would take seconds to build, so the store reports that size for the lists of 7 elements.
  const { store } = replica.stateMachine;
  const borrow = store.borrow.bind(store);
  t.mock.method(store, 'borrow', (key: Uint8Array) => {
    const entry = borrow(key);
    if (entry?.collection?.size !== 7) return entry;
    return { ...entry, collection: { size: hostLimits().request.sortedElements + 1 } };
  });
  // The sort of the longer source is prepared first.
  for (const count of [1, 2_000]) {
    const source = `source ${count}`;
    await Promise.all([push('huge', 7), push(source, count)]);
    const renamed = replica.router.write({
      type: CommandType.update,
      key: utf8('huge'),
      update: { type: UpdateType.move, to: utf8(source), isCareful: false },
    });
    const sorted = replica.router.write(
      listUpdate('sorted', { type: ItemsOperationType.sort, from: utf8(source), ...sorting }, true),
    );
    await assert.rejects(sorted, { code: 'too-large' });
    await renamed;
    assert.equal((await push(source, 1)).count, 8);
  }
});

test('a server with another member drops an abandoned write, and an embedded node does not', async (t) => {
  async function screen(isEmbedded: boolean): Promise<void> {
    let aheadMs = 0;
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs };
    const replica = newReplica(clock, false, { isEmbedded });
    t.after(() => {
      replica.stopTasks();
      return replica.stop();
    });
    await replica.start(true);
    replica.linkUp(2, undefined);
    await until('the other node is a member', () => replica.log.otherMemberIds().length > 0);
    const sentAtMs = clock.monotonicMs();
    replica.writes.abandonedWrites.onDown();
    aheadMs = 2_000;
    replica.writes.abandonedWrites.onUp(/* wasUnreachable */ false);
    await replica.router.screen({ failsFast: false, leftAtMs: sentAtMs + 1_000, checkedAtMs: sentAtMs }, sentAtMs);
  }
  await assert.rejects(screen(false), /the client left/);
  await assert.doesNotReject(screen(true));
});

test('after a read of either kind, a node keeps its entries while it installs a snapshot', async (t) => {
  for (const read of [
    ({ router }: Replica) => router.reader.findLocal(),
    ({ router }: Replica) => router.reader.barrier(/* failsFast */ false),
  ]) {
    const replica = newReplica(systemClock, true);
    t.after(() => {
      replica.stopTasks();
      return replica.stop();
    });
    await replica.start(true);
    await replica.router.write({ type: CommandType.clear });
    assert.equal(replica.stateMachine.hasReaders(), false);
    await read(replica);
    assert.equal(replica.stateMachine.hasReaders(), true);
  }
});

test('one of two voters resets its connection to a silent leader only if a backup is configured', async (t) => {
  for (const backup of [undefined, 'file:///backup']) {
    const replica = newReplica(systemClock, true, {}, backup);
    const attach = t.mock.method(replica.log, 'attach');
    try {
      await replica.start(true);
      const status = replica.log.status();
      const twoVoters = { ...status, confState: { ...status.confState, voters: [1, 2] } };
      const statusMock = t.mock.method(replica.log, 'status', () => twoVoters);
      t.mock.getter(replica.writes.forwarder, 'inFlight', () => 1);
      const reset = t.mock.method(replica.links, 'reset');
      const [node] = attach.mock.calls[0]!.arguments;
      for (const leader of [2, undefined]) node.emit('leader-change', { leader, term: status.term });
      statusMock.mock.restore();
      assert.equal(reset.mock.callCount(), backup ? 1 : 0);
    } finally {
      replica.stopTasks();
      await replica.stop();
    }
  }
});
