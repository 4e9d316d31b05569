import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { timingOf } from '../timing.ts';
import { type LeaderReport, unknownSuccessor } from './possible-successors.ts';
import { WriterLease } from './writer-lease.ts';

const timing = timingOf({ backupIntervalMs: 1_000, backupMaxAgeMs: 0, backupTakeoverMs: 10_000 });

/** Node 1 of three. It leads, both followers answer, and the object store is down. */
class Node {
  readonly clock = new HandClock();
  readonly lease: WriterLease;
  term: number | undefined = 1;
  members = [2, 3];
  silent: number[] = [];
  report: LeaderReport | undefined;
  hasStore = false;
  isProbed = false;
  possible: readonly number[] = [];
  missing: readonly number[] = [];

  constructor(stored: readonly number[] = [], hasReadBackup = false) {
    const archive = {
      readSignal: async () => (this.isProbed ? String(this.clock.monotonicMs()) : undefined),
      renewSignal: async () => {},
      storage: { delete: async () => {} },
    };
    this.lease = new WriterLease(archive, timing, this.clock, {
      term: () => this.term,
      followers: () =>
        this.members.map((id) => ({
          id,
          address: `n${id}:1`,
          isAccountedFor: !this.silent.includes(id),
          mayFailOver: true,
        })),
      leaderReport: () => this.report,
      publish: (possible, missing) => Object.assign(this, { possible, missing }),
    });
    this.lease.start(stored, hasReadBackup);
  }

  /** Returns the state of the lease after this time. */
  async run(ms: number, change: Partial<Node> = {}): Promise<string> {
    Object.assign(this, change);
    let state = this.lease.checkState();
    for (let passedMs = 0; passedMs < ms; passedMs += timing.tickMs) {
      this.clock.pass(timing.tickMs);
      this.lease.tick();
      if (this.hasStore && this.term) await this.lease.poll();
      state = this.lease.checkState();
    }
    return state;
  }
}

test('without the object store, the lease ends before a silent member can claim the backup, even if it is removed', async () => {
  const node = new Node();
  assert.equal(await node.run(60_000), 'valid');
  assert.equal(await node.run(8_800, { silent: [3] }), 'valid');
  assert.deepEqual(node.missing, [3]);
  assert.equal(await node.run(400, { members: [2] }), 'confirming');
  assert.equal(await node.run(4_000), 'expired');
  assert.equal(await node.run(400, { members: [2, 3], silent: [] }), 'valid');
});

test('a member that leaves in order does not end the lease', async () => {
  const node = new Node();
  await node.run(400);
  assert.equal(await node.run(60_000, { members: [2] }), 'valid');
});

test('a new term of the same leader does not renew the lease', async () => {
  const node = new Node();
  await node.run(400);
  await node.run(8_000, { silent: [3] });
  await node.run(1_200, { term: undefined, members: [2] });
  assert.equal(await node.run(0, { term: 2 }), 'confirming');
});

test('the lease of a new leader counts from its last contact with the former leader', async () => {
  const node = new Node();
  await node.run(60_000, { term: undefined, report: { alive: [2, 3], missing: [] } });
  await node.run(4_000, { report: undefined });
  assert.equal(await node.run(4_800, { term: 2, silent: [3] }), 'valid');
  assert.equal(await node.run(400), 'confirming');
});

test('a new leader inherits a missing member that it has never met', async () => {
  const node = new Node();
  await node.run(400, { term: undefined, report: { alive: [2, 3], missing: [4] } });
  assert.equal(await node.run(0, { term: 2 }), 'confirming');
  assert.deepEqual(node.missing, [4]);
});

test('a restart does not renew the lease, but the return of all members does', async () => {
  const before = new Node();
  await before.run(400);
  const node = new Node(before.possible);
  assert.equal(await node.run(0, { silent: [3] }), 'confirming');
  assert.equal(await node.run(400, { silent: [] }), 'valid');
});

test('a member that died long ago stops neither its leader, nor the next leader, nor the next process', async () => {
  const leader = new Node();
  await leader.run(400);
  await leader.run(9_600, { silent: [3], hasStore: true });
  assert.deepEqual(leader.missing, [3]);
  await leader.run(1_200);
  assert.equal(await leader.run(60_000, { hasStore: false, term: 2 }), 'valid');
  assert.equal(await new Node(leader.possible).run(60_000, { silent: [3] }), 'valid');
  const next = new Node([2, 3]);
  await next.run(400, { term: undefined, report: { alive: [2], missing: leader.missing } });
  assert.equal(await next.run(60_000, { term: 3, silent: [3] }), 'valid');
});

test('while a standby probes, the lease needs heartbeats, and after its end a record', async () => {
  const node = new Node();
  await node.run(400, { hasStore: true });
  assert.equal(await node.run(60_000, { isProbed: true }), 'valid');
  assert.deepEqual([node.possible, node.missing], [[unknownSuccessor, 2, 3], [unknownSuccessor]]);
  assert.equal(await node.run(9_200, { hasStore: false, term: 2 }), 'confirming');
  assert.equal(await node.run(8_000, { hasStore: true, isProbed: false }), 'expired');
  await node.lease.regain(async () => false);
  assert.equal(node.lease.checkState(), 'expired');
  await node.lease.regain(async () => true);
  assert.equal(node.lease.checkState(), 'valid');
});

test('after a pause that outlasts the lease, only a record renews it', async () => {
  const node = new Node();
  await node.run(400);
  node.clock.pass(timing.leaseMs);
  assert.equal(node.lease.checkExpired(), true, 'before any timer has run');
  assert.equal(await node.run(60_000), 'expired');
});

test('a single instance serves after a restart without the object store', async () => {
  const before = new Node();
  await before.run(60_000, { members: [] });
  const node = new Node(before.possible);
  assert.equal(await node.run(0, { members: [] }), 'valid');
  assert.equal(await node.run(60_000), 'valid');
});

test('reading the backup at the start does not rule out a successor that already restores it', async () => {
  assert.equal(await new Node([3], true).run(0, { silent: [3] }), 'confirming');
});

test('more missing members than the tag can hold are reported as an unknown one', async () => {
  const node = new Node([4, 5, 6, 7]);
  await node.run(400);
  assert.deepEqual(node.missing, [unknownSuccessor]);
});
