import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteReader, ByteWriter, type Logger, silentLogger } from '#base';
import { DcacheError, type ErrorCode } from '#protocol';
import { ConfChangeType, type ConfState, type MembershipChange, RaftError, type RaftStatus } from '#raft';
import { Directory, readIdentity, writeIdentity } from '#state';
import { HandClock, turn } from '#testing';
import { RaftReplicatedLog } from '../../log/replicated-log.ts';
import { raftStatus } from '../../test/raft-status.ts';
import type { PoolMember } from '../gossip/announcement.ts';
import { Membership } from './membership.ts';

type Member = PoolMember & { readonly port: number };

const member = (
  name: string,
  raftId: number,
  status: Member['status'] = 'alive',
  cluster = 'c',
  tags: Readonly<Record<string, string>> = {},
): Member => ({
  name,
  port: 9000,
  status,
  tags: new Map([
    ['voters', '5'],
    ['raft_id', String(raftId)],
    ['cluster', cluster],
    ['rpc_addr', `${name}:9200`],
    ...Object.entries(tags),
  ]),
});

/** A log. The test completes or fails its membership changes. */
class FakeLog {
  readonly id = 1;
  leaderId = 1;
  voters = [1];
  learners: number[] = [];
  lastIndex = 10_000;
  appliedIndex = 9_000;
  term = 2;
  readonly lagging = new Set<number>();
  readonly silent = new Set<number>();
  readonly changes: MembershipChange[] = [];
  readonly under: { resolve: () => void; reject: (error: Error) => void }[] = [];

  leader(): number {
    return this.leaderId;
  }

  status(): RaftStatus {
    const ids = [...this.voters, ...this.learners];
    return raftStatus(
      { voters: this.voters, learners: this.learners },
      {
        term: this.term,
        appliedIndex: this.appliedIndex,
        lastIndex: this.lastIndex,
        progress: ids.map((id) => ({
          id,
          isLearner: this.learners.includes(id),
          state: 'replicate',
          hasRoom: true,
          isActive: !this.silent.has(id),
          matchIndex: Math.max(0, this.lastIndex - (this.lagging.has(id) ? 257 : 256)),
        })),
      },
    );
  }

  changeMember(change: MembershipChange): Promise<ConfState> {
    this.changes.push(change);
    return new Promise((resolve, reject) =>
      this.under.push({ resolve: () => resolve(this.status().confState), reject }),
    );
  }

  transferLeadership(): Promise<void> {
    assert.fail('the leadership was transferred');
  }

  /** Completes the pending change. */
  async apply(): Promise<void> {
    const change = this.changes.at(-1)!;
    if (change.type === 'update') {
      this.under.shift()!.resolve();
      await turn();
      return;
    }
    this.voters = this.voters.filter((id) => id !== change.id);
    this.learners = this.learners.filter((id) => id !== change.id);
    if (change.type === 'add-learner') this.learners.push(change.id);
    if (change.type === 'promote') this.voters.push(change.id);
    this.under.shift()!.resolve();
    await turn();
  }
}

function make(members: Member[], logger: Logger = silentLogger, appendProbe?: () => Promise<void>) {
  const log = new FakeLog();
  const clock = new HandClock();
  const state = { members, cluster: 'c' as string | undefined, directory: new Directory() };
  const unproved = new Set<number>();
  const tooOld = new Set<number>();
  const connectedTo = new Set<number>();
  const soughtAt: string[] = [];
  const storeEverywhere = async (): Promise<void> => {
    log.lastIndex += 257;
  };
  const membership = new Membership({
    log,
    serf: { members: () => state.members },
    directory: () => state.directory,
    cluster: () => state.cluster,
    ensureConnected: (id, name, rpcAddr) => {
      connectedTo.add(id);
      if (rpcAddr !== undefined) soughtAt.push(`${id} ${rpcAddr}`);
      // A node has no connection to itself.
      return id !== 1 && !unproved.has(id) && name === `n${id}` && !rpcAddr?.startsWith('evil');
    },
    canRead: (id) => !tooOld.has(id),
    hasStopped: () => false,
    appendProbe: appendProbe ?? storeEverywhere,
    isDurable: appendProbe !== undefined,
    clock,
    logger,
    removeFailedAfterMs: 30_000,
    voters: 5,
  });
  membership.start();
  return { log, clock, state, membership, unproved, tooOld, connectedTo, soughtAt };
}

const said = (log: FakeLog): string[] => log.changes.map(({ type, id }) => `${type} ${id}`);

test('a new node is added as a learner, and promoted when it lacks at most 256 entries, one change at a time', async () => {
  const { log, clock, membership } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  log.lagging.add(2);
  membership.poll();
  membership.poll();
  clock.pass(1_000);
  assert.deepEqual(said(log), ['add-learner 2'], 'nothing else while that change is under way');
  await log.apply();
  assert.deepEqual(said(log), ['add-learner 2', 'add-learner 3'], 'the next follows at once');
  await log.apply();
  assert.deepEqual(said(log).slice(2), ['promote 3'], 'the other lags');
  await log.apply();
  assert.equal(log.under.length, 0);
  log.lagging.delete(2);
  clock.pass(200);
  assert.deepEqual(said(log).slice(3), ['promote 2']);
});

test('a learner that has acknowledged nothing is not promoted, however short the log is', async () => {
  const { log, clock, membership } = make([member('n1', 1), member('n2', 2)]);
  log.lastIndex = 3;
  membership.poll();
  await log.apply();
  clock.pass(10_000);
  assert.deepEqual(said(log), ['add-learner 2'], 'as a voter it could cost a cluster of one its quorum');
  log.lastIndex = 300;
  clock.pass(1_000);
  assert.deepEqual(said(log), ['add-learner 2', 'promote 2']);
});

test('a node that cannot read the commands of the log is not added, and such a learner is not promoted', async () => {
  const { log, clock, membership, tooOld } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  tooOld.add(2);
  membership.poll();
  await log.apply();
  assert.deepEqual(said(log), ['add-learner 3', 'promote 3']);
  tooOld.add(3);
  await log.apply();
  log.voters = [1];
  log.learners = [3];
  clock.pass(10_000);
  assert.deepEqual(said(log), ['add-learner 3', 'promote 3']);
  tooOld.clear();
  clock.pass(1_000);
  assert.deepEqual(said(log).slice(2), ['promote 3'], 'after its upgrade');
});

test('a node is added only after it has proved its identity', async () => {
  const { log, clock, membership, unproved, connectedTo } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  unproved.add(2);
  membership.poll();
  await log.apply();
  await log.apply();
  clock.pass(10_000);
  assert.deepEqual(said(log), ['add-learner 3', 'promote 3'], 'a refused node keeps no other one out');
  assert.deepEqual([...connectedTo].sort(), [2, 3], 'the leader asks for the proof itself');
  unproved.delete(2);
  membership.poll();
  assert.deepEqual(said(log).slice(2), ['add-learner 2']);
});

test('if two nodes claim one Raft id, the one that has proved it is added', () => {
  const { log, membership } = make([member('n1', 1), member('evil', 2), member('n2', 2)]);
  membership.poll();
  assert.deepEqual(said(log), ['add-learner 2']);
  const change = log.changes[0]!;
  const { name, rpcAddr } = readIdentity(new ByteReader('context' in change ? change.context! : new Uint8Array()));
  assert.deepEqual({ name, rpcAddr }, { name: 'n2', rpcAddr: 'n2:9200' });
});

test('a new address is written at the next interval, so that contradictory claims do not fill the log', async () => {
  const { log, clock, state, membership } = make([member('n1', 1), member('n2', 2)]);
  log.voters = [1, 2];
  for (const [id, rpcAddr] of [
    [1, 'n1:9200'],
    [2, 'elsewhere:1'],
  ] as const) {
    const writer = new ByteWriter();
    writeIdentity(writer, { name: `n${id}`, rpcAddr });
    state.directory.learn(id, writer.copy());
  }
  membership.poll();
  await log.apply();
  await turn();
  assert.deepEqual(said(log), ['update 2']);
  clock.pass(200);
  assert.deepEqual(said(log), ['update 2', 'update 2'], 'the directory of this test never learns it');
});

test('a claim that a member has a new address has no effect, because the member must prove it there first', () => {
  const told = [member('n1', 1), member('n2', 2), member('n3', 3)];
  const { log, clock, state, soughtAt } = make(told);
  log.voters = [1, 2, 3];
  for (const id of [1, 2, 3]) {
    const writer = new ByteWriter();
    writeIdentity(writer, { name: `n${id}`, rpcAddr: `n${id}:9200` });
    state.directory.learn(id, writer.copy());
  }
  clock.pass(1_000);
  assert.deepEqual(soughtAt, [], 'who lives where it did is not dialled again');
  Object.assign(told[1]!, { tags: new Map(told[1]!.tags).set('rpc_addr', 'evil:1') });
  clock.pass(200);
  assert.deepEqual([soughtAt, said(log)], [['2 evil:1'], []]);
  Object.assign(told[1]!, { tags: new Map(told[1]!.tags).set('rpc_addr', 'n2:9201') });
  clock.pass(200);
  assert.deepEqual(said(log), ['update 2']);
});

test('a leader whose address differs from that in the log updates the log itself', () => {
  const { log, clock, state } = make([member('n1', 1)]);
  const writer = new ByteWriter();
  writeIdentity(writer, { name: 'n1', rpcAddr: 'before:9200' });
  state.directory.learn(1, writer.copy());
  clock.pass(200);
  assert.deepEqual(said(log), ['update 1']);
});

test('a node that is not a member yet connects to the members of its cluster, and a member need not', () => {
  const { log, clock, state, connectedTo } = make([
    ...[member('n1', 1), member('n2', 2), member('n3', 3, 'failed'), member('n4', 4, 'alive', 'other')],
  ]);
  Object.assign(log, { leaderId: 0, voters: [], learners: [] });
  state.cluster = undefined;
  clock.pass(1_000);
  assert.deepEqual([...connectedTo], [], 'it belongs nowhere yet');
  state.cluster = 'c';
  clock.pass(200);
  assert.deepEqual([...connectedTo], [2]);
  connectedTo.clear();
  log.learners = [1];
  clock.pass(1_000);
  assert.deepEqual([...connectedTo], []);
});

test('a node that does not lead changes nothing, and catches up on pending changes when it leads', () => {
  const { log, clock, membership } = make([member('n1', 1), member('n2', 2)]);
  log.leaderId = 0;
  membership.poll();
  clock.pass(10_000);
  assert.deepEqual(said(log), []);
  log.leaderId = 1;
  clock.pass(1_000);
  assert.deepEqual(said(log), ['add-learner 2']);
});

test('a failed change is repeated at the next interval, not in a loop', async () => {
  const { log, clock, membership } = make([member('n1', 1), member('n2', 2)]);
  membership.poll();
  log.under.shift()!.reject(new Error('leadership was lost'));
  await turn();
  assert.equal(log.changes.length, 1);
  clock.pass(199);
  assert.equal(log.changes.length, 1);
  clock.pass(1);
  assert.deepEqual(said(log), ['add-learner 2', 'add-learner 2']);
});

/** Makes each change fail with `code` for this long. Returns the milliseconds between the attempts. */
async function failing(
  { log, clock, membership }: ReturnType<typeof make>,
  code: ErrorCode,
  forMs: number,
): Promise<number[]> {
  const triedAtMs: number[] = [];
  const endMs = clock.monotonicMs() + forMs;
  while (clock.monotonicMs() < endMs) {
    clock.pass(200);
    for (let round = 0; round < 3 && log.under.length > 0; round++) {
      triedAtMs.push(clock.monotonicMs());
      log.under.shift()!.reject(new DcacheError(code, 'no'));
      await turn();
      // Gossip events trigger a check all the time.
      membership.poll();
    }
  }
  return triedAtMs.slice(1).map((ms, i) => ms - triedAtMs[i]!);
}

test('while the log does not change, a change that it refuses is repeated after increasing pauses', async () => {
  for (const code of ['busy', 'unknown-outcome'] as const) {
    const made = make([member('n1', 1), member('n2', 2)]);
    const pauses = await failing(made, code, 30_000);
    assert.deepEqual(pauses, [200, 400, 800, 1_600, 3_200, 5_000, 5_000, 5_000, 5_000]);
    made.log.appliedIndex++;
    assert.deepEqual(await failing(made, code, 2_000), [200, 400, 800], 'an entry was applied');
    made.log.term++;
    made.membership.poll();
    assert.equal(made.log.under.length, 1, 'another term began');
    await made.log.apply();
    assert.deepEqual(said(made.log).slice(-1), ['promote 2'], 'what follows a change that was made is made at once');
  }
});

test('a change that a new leader cannot make yet is a warning only if that lasts', async () => {
  const warnings: string[] = [];
  const made = make([member('n1', 1), member('n2', 2)], {
    ...silentLogger,
    warn: (_, text) => void warnings.push(text),
  });
  made.clock.pass(200);
  // The real log translates the errors of Raft.
  for (const code of ['handing-over', 'not-leader', 'no-leader', 'lost'] as const) {
    const log = new RaftReplicatedLog(() => undefined);
    log.attach({ on() {}, changeMembership: () => Promise.reject(new RaftError(code, code)) } as never);
    await log.changeMember(made.log.changes.at(-1)!).catch(made.log.under.shift()!.reject);
    await turn();
    assert.deepEqual(warnings, [], code);
    made.clock.pass(200);
  }
  await failing(made, 'busy', 800);
  assert.deepEqual(warnings, []);
  await failing(made, 'busy', 2_000);
  assert.deepEqual(warnings, ['a membership change failed']);
});

test('a change that fails for any other reason is repeated at each interval', async () => {
  const made = make([member('n1', 1), member('n2', 2)]);
  const tried = (): number => made.log.changes.length;
  for (let i = 0; i < 20; i++) {
    const before = tried();
    made.clock.pass(200);
    assert.equal(tried(), before + 1);
    made.log.under.shift()!.reject(new DcacheError('precondition-failed', 'no'));
    await turn();
  }
});

test('a failed member stays for its grace time, starting at its failure, and without limit while it answers', () => {
  const { log, clock, state } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  log.voters = [1, 2, 3];
  clock.pass(60_000);
  assert.deepEqual(said(log), []);
  state.members = [member('n1', 1), member('n2', 2, 'failed'), member('n3', 3)];
  clock.pass(120_000);
  assert.deepEqual(said(log), [], 'gossip says failed, but it answers the leader');
  log.silent.add(2);
  clock.pass(1_800);
  assert.deepEqual(said(log), [], 'it may only be that the leader has just checked its quorum');
  clock.pass(200);
  assert.deepEqual(said(log), ['remove 2']);
});

test('a member that left is removed after two seconds without responses, and a false leave has no effect', async () => {
  const { log, clock, state, membership } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  log.voters = [1, 2, 3];
  state.members = [member('n1', 1), member('n2', 2, 'left'), member('n3', 3)];
  for (let i = 0; i < 100; i++) {
    // Right after each quorum check, no member counts as active, and gossip reports a change.
    for (const id of [2, 3]) log.silent.add(id);
    for (let news = 0; news < 20; news++) membership.poll();
    clock.pass(1_800);
    log.silent.clear();
    clock.pass(200);
  }
  log.leaderId = 3;
  log.silent.add(2);
  clock.pass(60_000);
  log.leaderId = 1;
  membership.poll();
  clock.pass(1_800);
  assert.deepEqual(said(log), [], 'a new leader has to listen first');
  clock.pass(200);
  assert.deepEqual(said(log), ['remove 2']);
});

test('the grace time starts again if the member was alive in between', () => {
  const { log, clock, state } = make([member('n1', 1), member('n2', 2), member('n3', 3)]);
  log.voters = [1, 2, 3];
  const failed = [member('n1', 1), member('n2', 2, 'failed'), member('n3', 3)];
  const alive = state.members;
  log.silent.add(2);
  state.members = failed;
  clock.pass(29_000);
  state.members = alive;
  clock.pass(200);
  state.members = failed;
  clock.pass(29_000);
  assert.deepEqual(said(log), []);
  clock.pass(2_000);
  assert.deepEqual(said(log), ['remove 2']);
});

test('a member that gossip does not know at all is removed after the grace time', () => {
  const { log, clock } = make([member('n1', 1), member('n3', 3)]);
  log.voters = [1, 2, 3];
  log.silent.add(2);
  clock.pass(30_000);
  assert.deepEqual(said(log), []);
  clock.pass(500);
  assert.deepEqual(said(log), ['remove 2']);
});

test('gossip members that are not dcache nodes are ignored', () => {
  const stranger: Member = { name: 'web', port: 9000, status: 'alive', tags: new Map([['role', 'web']]) };
  const odd = (tag: string): Member => ({
    name: `odd${tag}`,
    port: 9000,
    status: 'alive',
    tags: new Map([['raft_id', tag]]),
  });
  const { log, clock, membership } = make([stranger, odd('x'), odd('-1'), odd('0'), odd('1.5'), odd('9e99')]);
  clock.pass(1_000);
  assert.deepEqual(membership.observeGossip(), []);
  assert.deepEqual(said(log), []);
});

test('nothing is changed before the cluster is known, for another cluster, or after a stop', () => {
  const { log, clock, state, membership } = make([member('n1', 1), member('n2', 2)]);
  state.cluster = undefined;
  clock.pass(1_000);
  state.cluster = 'other';
  clock.pass(1_000);
  assert.deepEqual(said(log), []);
  membership.stop();
  state.cluster = 'c';
  clock.pass(1_000);
  membership.poll();
  assert.deepEqual(said(log), []);
  assert.equal(clock.pendingTimers, 0);
});

test('a node that asks to leave is removed at once, and is informed about a refusal', async () => {
  const { log, membership } = make([member('n1', 1), member('n2', 2)]);
  log.voters = [1, 2];
  const removed = membership.remove(2);
  assert.deepEqual(said(log), ['remove 2']);
  await log.apply();
  await removed;
  const refused = membership.remove(3);
  log.under.shift()!.reject(new Error('not the leader'));
  await assert.rejects(refused, /not the leader/);
});

test('a node that left is not added again because it still looks alive, but it is when it returns', async () => {
  const { log, clock, state, membership } = make([member('n1', 1), member('n2', 2)]);
  log.voters = [1, 2];
  const removed = membership.remove(2);
  await log.apply();
  await removed;
  clock.pass(9_000);
  assert.deepEqual(said(log), ['remove 2'], 'gossip has not heard yet that it left');
  state.members = [member('n1', 1), member('n2', 2, 'left')];
  clock.pass(200);
  state.members = [member('n1', 1), member('n2', 2)];
  clock.pass(200);
  assert.deepEqual(said(log), ['remove 2', 'add-learner 2']);
});

test('a node that is still alive long after its removal is added again', async () => {
  const { log, clock, membership } = make([member('n1', 1), member('n2', 2)]);
  log.voters = [1, 2];
  const removed = membership.remove(2);
  await log.apply();
  await removed;
  clock.pass(10_250);
  assert.deepEqual(said(log), ['remove 2', 'add-learner 2']);
});

test('nodes that come and go without end do not fill the memory of a node that never leads', () => {
  const { log, state, membership } = make([]);
  log.leaderId = 2;
  for (let id = 10; id < 5_000; id++) {
    state.members = [member('n1', 1), member(`n${id}`, id)];
    membership.observeGossip();
  }
  assert.ok(membership.trackedIdCount <= 24, `${membership.trackedIdCount} ids are remembered`);
});

test('several nodes that leave at the same time are removed one after the other, and others replace them in between', async () => {
  const names = [1, 2, 3, 4, 5, 6, 7].map((id) => member(`n${id}`, id));
  const { log, membership } = make(names);
  log.voters = [1, 2, 3, 4, 5];
  log.learners = [6, 7];
  const removed = [2, 3, 4, 2].map((id) => membership.remove(id));
  while (log.under.length > 0) await log.apply();
  await Promise.all(removed);
  assert.deepEqual(said(log), ['remove 2', 'promote 6', 'remove 3', 'promote 7', 'remove 4']);
});

test('voters that leave are replaced before learners are removed, and never by a learner that leaves', async () => {
  const { log, membership } = make([1, 2, 3, 4, 5, 6, 7, 8, 9].map((id) => member(`n${id}`, id)));
  log.voters = [1, 2, 3, 4, 5];
  log.learners = [6, 7, 8, 9];
  const removed = [6, 7, 8, 2, 3].map((id) => membership.remove(id));
  assert.equal(membership.hasLeavingVoters, true);
  while (log.under.length > 0) await log.apply();
  await Promise.all(removed);
  assert.deepEqual(said(log), ['remove 6', 'remove 2', 'promote 9', 'remove 3', 'remove 7', 'remove 8']);
});

test('a node that no longer leads refuses the removals that wait', async () => {
  const { log, membership } = make([1, 2, 3].map((id) => member(`n${id}`, id)));
  log.voters = [1, 2, 3];
  const [first, second] = [membership.remove(2), membership.remove(3)];
  log.leaderId = 2;
  membership.poll();
  for (const removal of [first, second]) await assert.rejects(removal, /is not the leader/);
});

test('a node that left under the previous leader is not added again, and a failed one is when it returns', async () => {
  const { log, clock, state, membership } = make([member('n1', 1), member('n2', 2), member('n3', 3, 'failed')]);
  for (const nodeId of [2, 3]) membership.onChangeApplied({ changes: [{ type: ConfChangeType.removeNode, nodeId }] });
  clock.pass(5_000);
  assert.deepEqual(said(log), []);
  state.members = [member('n1', 1), member('n2', 2), member('n3', 3)];
  clock.pass(200);
  assert.deepEqual(said(log), ['add-learner 3']);
});

test('different values of --voters are logged once, when the members have not changed for some time', () => {
  const said: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, text: string) => void said.push(text) } as Logger;
  const others = [member('n2', 2, 'alive', 'c', { voters: '3' }), member('n3', 3)];
  const { log, clock, state } = make([member('n1', 1), ...others], logger);
  log.voters = [1, 2, 3];
  clock.pass(29_000);
  assert.deepEqual(said, [], 'a rolling restart may be changing the value');
  clock.pass(60_000);
  assert.equal(said.length, 1);
  assert.match(said[0]!, /different values of --voters: n2 3; using the leader's value, 5/);
  state.members = [member('n1', 1), member('n2', 2), member('n3', 3)];
  clock.pass(60_000);
  assert.equal(said.length, 1);
});

test('a learner knows whether it will vote: by the value of the leader, and always while this value is unknown', () => {
  const of = (leader: Record<string, string>, self: Record<string, string> = {}): boolean => {
    const { log, membership } = make([member('n1', 1, 'alive', 'c', self), member('n2', 2, 'alive', 'c', leader)]);
    Object.assign(log, { leaderId: 2, voters: [2, 3, 4], learners: [1] });
    return membership.isNeededAsVoter;
  };
  assert.equal(of({ voters: '5' }), true);
  assert.equal(of({ voters: '3' }), false);
  assert.equal(of({ voters: '' }), true, 'that version has no such tag');
  assert.equal(of({ voters: '5' }, { vote: 'no' }), false);
});

/** Node 1 leads three voters with disks, and node 3 lacks one entry. `store` lets all others store one more. */
function makeDurable(appendProbe = async (): Promise<void> => {}) {
  const made = make([member('n1', 1), member('n2', 2), member('n3', 3)], silentLogger, appendProbe);
  made.log.voters = [1, 2, 3];
  made.log.lagging.add(3);
  const store = (): void => {
    made.log.lastIndex += 257;
    made.membership.poll();
  };
  return { ...made, store };
}

test('a voter with a disk waits for the other voters as long as it repeats its request', async () => {
  const { log, clock, membership, store } = makeDurable();
  const removed = membership.remove(2);
  store();
  for (let asked = 0; asked < 12; asked++) {
    clock.pass(250);
    assert.equal(membership.remove(2), removed);
  }
  assert.deepEqual(log.changes, []);
  store();
  await log.apply();
  await removed;
  assert.deepEqual(log.voters, [1, 3]);
});

test('a voter with a disk that has given up its request is not removed later', async () => {
  const { log, clock, membership, store } = makeDurable();
  const refused = assert.rejects(membership.remove(2), { code: 'precondition-failed' });
  clock.pass(1_200);
  await refused;
  store();
  store();
  assert.deepEqual(log.changes, []);
});

test("a client's request to remove a dead voter does not expire, and fails if the log takes no entry", async () => {
  const { log, clock, membership, store } = makeDurable();
  const removed = membership.remove(3, 'client');
  clock.pass(5_000);
  store();
  await log.apply();
  await removed;
  const full = makeDurable(() => Promise.reject(new DcacheError('busy', 'the disk is full')));
  await assert.rejects(full.membership.remove(3, 'client'), /the disk is full/);
});

test('a removal that must wait for an earlier change is not reported as failed', async () => {
  const { log, clock, membership, store } = makeDurable();
  const removed = membership.remove(3, 'client');
  store();
  log.under.shift()!.reject(new DcacheError('busy', 'an earlier membership change is not applied yet'));
  await turn();
  clock.pass(400);
  await log.apply();
  await removed;
  assert.deepEqual(log.voters, [1, 2]);
});

test('a change with an unknown outcome is a warning only while this node leads', async () => {
  for (const leaderId of [1, 2, 0]) {
    let warnings = 0;
    const { log, clock } = make([member('n1', 1), member('n2', 2)], { ...silentLogger, warn: () => void warnings++ });
    clock.pass(200);
    log.leaderId = leaderId;
    log.under.shift()!.reject(new DcacheError('unknown-outcome', 'no result'));
    await turn();
    assert.equal(warnings, leaderId === log.id ? 1 : 0, `leader ${leaderId}`);
  }
});

test('a leader that declines its vote logs no warning while another leadership transfer runs', async () => {
  const warnings: string[] = [];
  const logger: Logger = { ...silentLogger, warn: (_, text) => void warnings.push(text) };
  const { log, clock } = make(
    [member('n1', 1, 'alive', 'c', { vote: 'no' }), member('n2', 2), member('n3', 3)],
    logger,
  );
  let attempts = 0;
  const transferLeadership = (): Promise<void> => Promise.reject(new RaftError('busy', `attempt ${++attempts}`));
  Object.assign(log, { voters: [1, 2, 3], transferLeadership });
  for (let left = 100; left > 0 && attempts < 3; left--) {
    clock.pass(200);
    await turn();
  }
  assert.deepEqual([attempts, warnings], [3, []]);
});
