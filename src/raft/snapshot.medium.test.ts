import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { turn, until } from '#testing';
import { DiskStorage } from './disk/disk-storage.ts';
import { MemoryStorage } from './log/storage.ts';
import { retry, TestCluster, type TextNode } from './test/cluster.ts';
import { SimulatedDisk } from './test/simulated-disk.ts';

/**
 * Small pieces and short logs, so that every new node needs a snapshot with many pieces. Long election timeouts, so
 * that a slow leader is not replaced.
 */
const small = { tickMs: 20, trailingEntries: 5, snapshotChunkBytes: 32, snapshotWindow: 4, maxPromotionLag: 1000 };

async function fill(leader: TextNode, keys: number): Promise<void> {
  for (let at = 0; at < keys; at += 20)
    await Promise.all(
      Array.from({ length: 20 }, (_, i) => leader.propose(utf8(`key${at + i}=${'v'.repeat(20)}${at + i}`))),
    );
}

/** Isolates a node, until the leader considers it inactive and keeps no log for it. */
async function isolate(cluster: TestCluster, leader: TextNode, id: number): Promise<void> {
  cluster.network.isolate(id);
  await until('the leader takes it for gone', () =>
    leader.status().progress.some((peer) => peer.id === id && !peer.isActive),
  );
}

function sameMaps(cluster: TestCluster, a: number, b: number): void {
  assert.deepEqual([...cluster.map(b).values].sort(), [...cluster.map(a).values].sort());
}

test('a snapshot transfer continues after each broken connection', async () => {
  await using cluster = new TestCluster(small);
  const leader = await cluster.bootstrap(1);
  await fill(leader, 200);
  let pieces = 0;
  let begun = 0;
  cluster.network.filter = (_, to, what) => {
    if (to !== 2 || !('sequence' in what)) return true;
    if (what.type === 'begin') begun++;
    pieces++;
    // Loses every 20th piece together with the connection.
    if (pieces % 20 !== 0) return true;
    cluster.network.cut(1, 2);
    setImmediate(() => cluster.network.heal());
    return false;
  };
  const node = await cluster.start(2);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the learner has everything', () => cluster.map(2).values.size === 200);
  sameMaps(cluster, 1, 2);
  assert.equal(cluster.map(2).restores, 1);
  assert.ok(begun <= 2, `it began ${begun} times`);
  assert.ok(pieces > 200);
  assert.equal(node.stats().snapshotsInstalled, 1);
});

for (const where of ['in memory', 'on disk'] as const) {
  test(`a snapshot transfer continues after a change of leadership: newcomer ${where}`, async () => {
    await using cluster = new TestCluster({ ...small, trailingEntries: 100 });
    const founder = await cluster.bootstrap(3);
    await fill(founder, 400);
    const disk = { directory: '/n4', fileSystem: new SimulatedDisk().mount(), nodeId: 4, segmentBytes: 65_536 };
    const storage = where === 'in memory' ? new MemoryStorage() : await DiskStorage.open(disk);
    const newcomer = await cluster.start(4, {}, storage);
    let data = 0;
    let moves = 0;
    let isMoving = false;
    const senders = new Set<number>();
    cluster.network.filter = (from, to, what) => {
      if (to !== 4 || !('sequence' in what) || what.type !== 'data') return true;
      senders.add(from);
      // Leadership is transferred three times during the snapshot. Further pieces wait for each transfer.
      if (data >= 40 * (moves + 1) && moves < 3 && !isMoving) {
        isMoving = true;
        void cluster
          .leader([1, 2, 3])
          .then((leader) => leader.transferLeadership())
          .catch(() => {})
          .then(() => {
            moves++;
            isMoving = false;
            // The lost pieces are sent again at once.
            cluster.network.heal();
          });
      }
      if (isMoving) return false;
      data++;
      return true;
    };
    await founder.changeMembership({ type: 'add-learner', id: 4 });
    await until('the newcomer has everything', () => cluster.map(4).values.size === 400);
    assert.equal(moves, 3);
    assert.equal(senders.size, 1, 'nobody began again');
    await cluster.write('last=1');
    // Node 1 is a follower by now, and may receive the entry after the new node.
    await until('the log goes on behind it', () => [1, 4].every((id) => cluster.map(id).values.get('last') === '1'));
    sameMaps(cluster, 1, 4);
    assert.equal(cluster.map(4).restores, 1);
    assert.equal(newcomer.stats().snapshotsInstalled, 1);
  });
}

test('if the sender of a snapshot fails, another node starts a new transfer', async () => {
  await using cluster = new TestCluster(small);
  const founder = await cluster.bootstrap(3);
  await fill(founder, 200);
  await cluster.start(4);
  let pieces = 0;
  cluster.network.filter = (from, to, what) => {
    if (from === 1 && to === 4 && 'sequence' in what && pieces++ === 40) cluster.network.isolate(1);
    return true;
  };
  await founder.changeMembership({ type: 'add-learner', id: 4 });
  await until('the newcomer has everything', () => cluster.map(4).values.size === 200);
  assert.ok(pieces > 40);
  sameMaps(cluster, 2, 4);
});

test('a snapshot arrives although a fifth of all messages is lost', async () => {
  await using cluster = new TestCluster({ ...small, snapshotChunkBytes: 512 });
  const leader = await cluster.bootstrap(1);
  await fill(leader, 100);
  cluster.network.loss = 0.2;
  await cluster.start(2);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the learner has everything', () => cluster.map(2).values.size === 100);
  sameMaps(cluster, 1, 2);
});

test('if the final acknowledgement is lost, the sender requests it again', async () => {
  await using cluster = new TestCluster(small);
  const leader = await cluster.bootstrap(1);
  await fill(leader, 100);
  let lost = 0;
  cluster.network.filter = (_, __, what) => !('status' in what && what.status === 'done' && lost++ < 2);
  await cluster.start(2);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the leader knows that the snapshot is there', () => leader.stats().snapshotsSent === 1);
  assert.equal(lost, 3);
  assert.equal(cluster.map(2).restores, 1);
});

test('the sender keeps at most a window of pieces, and waits for a slow receiver', async () => {
  await using cluster = new TestCluster(small);
  const leader = await cluster.bootstrap(1);
  await fill(leader, 100);
  let ahead = 0;
  let sent = 0;
  let taken = 0;
  cluster.network.filter = (_, to, what) => {
    if (to === 2 && 'sequence' in what && what.type === 'data') {
      sent = Math.max(sent, what.sequence);
      ahead = Math.max(ahead, sent - taken);
    }
    return true;
  };
  await cluster.start(2);
  cluster.map(2).onRestoreChunk = async () => {
    await turn(1);
    taken++;
  };
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the learner has everything', () => cluster.map(2).values.size === 100);
  assert.ok(ahead <= small.snapshotWindow + 1, `${ahead} pieces were ahead of the receiver`);
});

test('writes continue during a snapshot transfer, and do not change the snapshot (pitfall 18)', async () => {
  await using cluster = new TestCluster({ ...small, trailingEntries: 2 });
  const leader = await cluster.bootstrap(1);
  await fill(leader, 100);
  await cluster.start(2);
  let writes = 0;
  let isDone = false;
  cluster.map(2).onRestoreChunk = async () => {
    await leader.propose(utf8(`during${writes}=${writes++}`));
  };
  const writing = (async () => {
    while (!isDone) await leader.propose(utf8(`more=${writes++}`));
  })();
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the snapshot is restored', () => cluster.map(2).restores > 0);
  await until('the log goes on after the snapshot', () =>
    leader.status().progress.some((peer) => peer.id === 2 && peer.state === 'replicate'),
  );
  isDone = true;
  await writing;
  await leader.propose(utf8('last=1'));
  await until('the last write is there', () => cluster.map(2).values.has('last'));
  sameMaps(cluster, 1, 2);
  assert.equal(cluster.map(2).restores, 1, 'one snapshot was enough: the log after it was kept');
});

test('a follower with an incomplete state applies and reads nothing until it has another snapshot', async () => {
  await using cluster = new TestCluster(small);
  const leader = await cluster.bootstrap(3);
  await fill(leader, 60);
  await isolate(cluster, leader, 3);
  await fill(leader, 200);
  const sick = cluster.node(3);
  const map = cluster.map(3);
  let failures = 0;
  map.onRestoreChunk = () => {
    if (failures++ < 3) throw new Error('no memory');
  };
  cluster.network.heal();
  await until('it failed to restore', () => failures > 0);
  assert.equal(sick.status().isReadable, false);
  await retry(() => sick.readBarrier('linearizable'));
  assert.equal(map.values.size, 200);
  sameMaps(cluster, 1, 3);
});

test('a follower with an incomplete state requests a snapshot from the leader, even if its log is complete', async () => {
  await using cluster = new TestCluster({ ...small, snapshotTimeoutMs: 1_500, trailingEntries: 10_000 });
  const leader = await cluster.start(1, { bootstrap: {}, trailingEntries: 5 });
  await until('it leads', () => leader.status().role === 'leader');
  await cluster.addVoter(leader, 2);
  await cluster.addVoter(leader, 3);
  await isolate(cluster, leader, 3);
  await fill(leader, 200);
  let pieces = 0;
  // The leader fails during a snapshot transfer to node 3. Node 2 has the complete log, so its core sends no snapshot.
  cluster.network.filter = (_, to, what) => {
    if (to === 3 && 'sequence' in what && pieces++ === 40) cluster.network.isolate(1);
    return true;
  };
  cluster.network.heal();
  const next = await (async () => {
    await until('half of the snapshot is out', () => pieces > 40);
    return cluster.leader([2]);
  })();
  await retry(() => next.propose(utf8('last=1')));
  await until('the last write is there', () => cluster.map(3).values.has('last'));
  sameMaps(cluster, 2, 3);
  assert.equal(cluster.node(3).status().isReadable, true);
  assert.equal(cluster.map(3).restores, 1);
});

test('a durable follower keeps its old state until the new one is completely on disk', async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(3) });
  await using cluster = new TestCluster(small);
  const leader = await cluster.bootstrap(1);
  await fill(leader, 20);
  const open = (): Promise<DiskStorage> =>
    DiskStorage.open({ directory: '/n2', fileSystem: disk.mount(), nodeId: 2, segmentBytes: 65_536 });
  const durable = await cluster.start(2, {}, await open());
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until(
    'the first snapshot is there, and known to be',
    () => cluster.map(2).values.size === 20 && leader.stats().snapshotsSent === 1,
  );
  const before = new Map(cluster.map(2).values);
  await isolate(cluster, leader, 2);
  await fill(leader, 200);
  let pieces = 0;
  cluster.network.filter = (_, to, what) => !(to === 2 && 'sequence' in what && pieces++ > 50);
  cluster.network.heal();
  await until('the snapshot is cut off', () => pieces > 60);
  assert.deepEqual(cluster.map(2).values, before, 'the old state is still intact');
  assert.equal(durable.status().isReadable, true);
  disk.crash();
  await cluster.stop(2);
  cluster.network.filter = undefined;
  await cluster.start(2, {}, await open());
  await until('the learner has everything', () => cluster.map(2).values.size === 200);
  sameMaps(cluster, 1, 2);
  await retry(() => leader.changeMembership({ type: 'promote', id: 2 }));
});

test('a node needs only one snapshot, although more than trailingBytes are written during its transfer', async () => {
  await using cluster = new TestCluster({ ...small, trailingBytes: 100_000 });
  const leader = await cluster.bootstrap(1);
  await fill(leader, 40);
  let hasBegun = false;
  let isHeld = true;
  cluster.network.filter = (_from, _to, what) => {
    if (!('sequence' in what) || what.type !== 'data') return true;
    hasBegun = true;
    return !isHeld;
  };
  const node = await cluster.start(2);
  await leader.changeMembership({ type: 'add-learner', id: 2 });
  await until('the transfer has begun', () => hasBegun);
  for (let i = 0; i < 16; i++) await leader.propose(utf8(`large=${'v'.repeat(10_000)}`));
  await leader.propose(utf8('last=1'));
  isHeld = false;
  await until('the learner has everything', () => cluster.map(2).values.has('last'));
  assert.equal(node.stats().snapshotsInstalled, 1);
});

for (const hasExited of [true, false])
  test(`an in-memory leader keeps ${hasExited ? 'no log for a crashed' : 'the log for a paused'} member`, async () => {
    const mib = 1_048_576;
    await using cluster = new TestCluster({ trailingBytes: 64 * mib });
    const transport = { ...cluster.network.transport(1), hasExited: (id: number) => hasExited && id === 3 };
    const leader = await cluster.start(1, { transport, bootstrap: { context: utf8('n1') } });
    Object.assign(cluster.map(1), { sizeBytes: mib });
    await until('the founder leads', () => leader.status().role === 'leader');
    for (const id of [2, 3]) await cluster.addVoter(leader, id);
    await isolate(cluster, leader, 3);
    for (let at = 0; at < 48; at++) await leader.propose(utf8(`page=${'x'.repeat(mib / 4)}`));
    const logMib = leader.stats().logBytes / mib;
    assert.ok(hasExited ? logMib < 6 : logMib >= 12, `the log has ${logMib} MiB`);
  });
