import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import type { PoolMember } from '../gossip/announcement.ts';
import type { BackupView } from './cluster-action.ts';
import { ClusterWatch, logRepeatIntervalMs } from './cluster-watch.ts';
import { datedClusterId } from './seniority.ts';

const own = 'bbbb';

/** The node `me` of cluster bbbb, with the members that gossip reports. */
function make(
  parts: {
    founds?: boolean;
    hasClientWrites?: () => boolean;
    isStandalone?: boolean;
    isNew?: boolean;
    yields?: boolean;
    backup?: () => BackupView;
  } = {},
) {
  const { isNew = false, founds = !isNew, hasClientWrites = () => false, isStandalone = false } = parts;
  const adopted: string[] = [];
  const clock = new HandClock();
  const members: PoolMember[] = [];
  const ended: string[] = [];
  const said: string[] = [];
  const watch = new ClusterWatch({
    serf: { members: () => members },
    log: { cluster: isNew ? undefined : own, isDurable: false, dataDir: '' },
    name: 'me',
    hasJoinAddresses: true,
    isStandalone,
    hasClientWrites,
    yields: parts.yields ?? false,
    backup: parts.backup,
    clock,
    adopt: async (cluster) => void adopted.push(cluster),
    onFatal: (error) => void ended.push(error.message),
    logger: { ...silentLogger, error: (_: object, message: string) => void said.push(message) },
  });
  if (founds) watch.markBootstrapped();
  const see = (name: string, cluster: string, founder?: string): void => {
    const tags = new Map([['cluster', cluster], ...(founder === undefined ? [] : [['founder', founder] as const])]);
    members.push({ name, status: 'alive', tags });
    void watch.poll();
  };
  const seeStandalone = (name: string, cluster: string): Promise<boolean> => {
    const tags = new Map(Object.entries({ cluster, founder: 'founded', standalone: 'yes' }));
    members.push({ name, status: 'alive', tags });
    return watch.pollForCluster();
  };
  return { clock, members, ended, said, adopted, watch, see, seeStandalone };
}

test('a founder without client writes stops when it meets a larger cluster, and says what to do', () => {
  const { ended, see } = make();
  see('g', 'cccc');
  assert.deepEqual(ended, [], 'of one stranger it is not certain who is in the wrong place');
  see('h', 'cccc');
  assert.equal(ended.length, 1);
  assert.match(ended[0]!, /this node bootstrapped cluster bbbb alone, but cluster cccc of 2 nodes already existed/);
});

test('of two new founders, the one with the higher cluster id stops, unless it has client writes', () => {
  for (const [cluster, isWritten, ends] of [
    ['aaaa', false, 1],
    ['cccc', false, 0],
    ['aaaa', true, 0],
  ] as const) {
    const { ended, see } = make({ hasClientWrites: () => isWritten });
    see('g', cluster, 'founded');
    assert.equal(ended.length, ends, `${cluster} ${isWritten}`);
  }
});

test('a founder with client writes keeps its data in any case, and logs this at once and every five minutes', () => {
  let isWritten = false;
  const { clock, members, ended, said, watch, see } = make({ hasClientWrites: () => isWritten });
  isWritten = true;
  see('e1', 'ffff');
  see('e2', 'ffff');
  see('e3', 'ffff');
  assert.deepEqual(ended, []);
  assert.equal(said.length, 1);
  assert.match(
    said[0]!,
    /contains several clusters .* only member of cluster bbbb and stays in it, because clients have written/,
  );
  clock.pass(logRepeatIntervalMs - 1);
  assert.equal(said.length, 1);
  clock.pass(1);
  clock.pass(logRepeatIntervalMs);
  assert.equal(said.length, 3);
  members.length = 0;
  clock.pass(2 * logRepeatIntervalMs);
  assert.equal(said.length, 3, 'nothing is said once they are gone');
  see('e1', 'ffff');
  assert.equal(said.length, 4, 'and it is said at once when they are back');
  watch.stop();
  assert.equal(clock.pendingTimers, 0);
  clock.pass(2 * logRepeatIntervalMs);
  assert.equal(said.length, 4);
});

test('a node with client writes keeps its name against a node of another cluster, and logs this at once and every five minutes', () => {
  let isWritten = false;
  const { clock, ended, said, watch } = make({ founds: false, hasClientWrites: () => isWritten });
  const keeps = (cluster?: string): boolean =>
    watch.resolveNameConflict({
      name: 'me',
      other: '10.0.0.1:9000',
      tags: new Map(cluster === undefined ? [] : [['cluster', cluster]]),
    });
  assert.equal(keeps('cccc'), false, 'it has nothing to lose');
  isWritten = true;
  assert.equal(keeps(own), false, 'of its own cluster only one can have the name');
  assert.deepEqual([keeps(), said], [true, []], 'one that has no cluster yet goes by itself');
  for (let second = 0; second < 300; second++) {
    assert.equal(keeps('cccc'), true);
    clock.pass(1_000);
  }
  assert.equal(said.length, 1);
  assert.match(
    said[0]!,
    /^gossip discovered a node in cluster cccc that is also named me; .*keeps its name, because clients have written/,
  );
  assert.equal(keeps('cccc'), true);
  assert.deepEqual([said.length, ended], [2, []]);
});

test('a node is alone without a cluster, or in one that it founded, until it sees another member', () => {
  const { watch, see } = make();
  see('g', 'cccc');
  assert.equal(watch.isAlone, true);
  see('n2', own);
  assert.equal(watch.isAlone, false);
  assert.equal(make({ founds: false }).watch.isAlone, false, 'it came back with its cluster');
});

test('a founder with other members continues, however many nodes of another cluster there are', () => {
  const { ended, said, see } = make();
  see('n2', own);
  for (const name of ['g', 'h', 'i']) see(name, 'cccc');
  assert.deepEqual(ended, []);
  assert.equal(said.length, 1);
  assert.doesNotMatch(said[0]!, /stays in it/);
});

test('a standalone node keeps its cluster and its name among the nodes of another cluster, and logs this', () => {
  const { ended, said, watch, see } = make({ isStandalone: true });
  see('g', 'aaaa', 'founded');
  see('h', 'aaaa');
  assert.deepEqual(ended, []);
  assert.match(said.join(), /contains several clusters .* stays in it, because it runs with --standalone/);
  assert.equal(watch.resolveNameConflict({ name: 'me', other: '10.0.0.1:9000', tags: new Map() }), true);
});

test('a new node neither adopts the cluster of a standalone node nor founds one, and logs what to do', async () => {
  const { clock, said, adopted, see, seeStandalone } = make({ isNew: true });
  assert.equal(await seeStandalone('s', 'aaaa'), true);
  assert.deepEqual(adopted, []);
  clock.pass(logRepeatIntervalMs);
  assert.equal(said.length, 2);
  assert.match(said[1]!, /^s runs with --standalone and will not add this node; start s with --bootstrap/);
  see('g', 'cccc');
  assert.deepEqual(adopted, ['cccc']);
});

test('a new founder does not stop for a standalone node, which it cannot join', async () => {
  const { ended, said, seeStandalone } = make();
  await seeStandalone('s', 'aaaa');
  assert.deepEqual(ended, []);
  assert.match(said.join(), /contains several clusters/);
});

test('a leader with a backup reports another cluster only if that does not turn out to be its successor', () => {
  for (const writer of ['cccc', own]) {
    const last = { cluster: own, predecessors: [], isReleased: false };
    const view: Partial<BackupView> = { state: 'active', isLeader: true, hasWritten: true, last };
    const { said, see, clock } = make({ backup: () => view as BackupView });
    see('g', 'cccc');
    clock.pass(3_000);
    last.cluster = writer;
    clock.pass(60_000);
    assert.match(said.join(), writer === own ? /several clusters .* another backup location/ : /^$/);
  }
});

test('an embedded node that sees two clusters without a leader says which one will stop, if their age decides it', () => {
  for (const [yields, cluster, advice] of [
    [true, datedClusterId('cccc', 1_000), /the nodes of the younger cluster will stop/],
    [true, 'cccc', /check whether .* was used more than once/],
    [false, datedClusterId('cccc', 1_000), /check whether .* was used more than once/],
  ] as const) {
    const { said, see } = make({ founds: false, yields });
    see('g', cluster);
    assert.match(said.join(), advice);
  }
});

test('a new node that has seen two clusters does not choose while one of them only seems to have failed', async () => {
  const { clock, members, adopted, watch } = make({ isNew: true });
  const seeAlive = (...clusters: string[]): Promise<void> => {
    const alive = clusters.map((name): PoolMember => ({ name, status: 'alive', tags: new Map([['cluster', name]]) }));
    members.splice(0, members.length, ...alive);
    return watch.poll();
  };
  await seeAlive('aaaa', 'cccc');
  clock.pass(60_000);
  await seeAlive('cccc');
  clock.pass(2_000);
  await seeAlive('aaaa', 'cccc');
  await seeAlive('cccc');
  clock.pass(2_000);
  await seeAlive('aaaa');
  clock.pass(2_999);
  assert.deepEqual(adopted, []);
  clock.pass(1);
  assert.deepEqual(adopted, ['aaaa']);
});

test('a new node reports two clusters at once, and founds none while it waits to choose', async () => {
  const { members, adopted, said, watch, see } = make({ isNew: true });
  members.push({ name: 'g', status: 'alive', tags: new Map([['cluster', 'aaaa']]) });
  see('h', 'cccc');
  assert.match(said.join(), /contains several clusters/);
  members.pop();
  assert.equal(await watch.pollForCluster(), true);
  assert.deepEqual(adopted, []);
});

test('a new node that has seen two clusters joins the writer of its backup without a delay', async () => {
  let view: Partial<BackupView> = { state: 'reading' };
  const { adopted, watch, see } = make({ isNew: true, backup: () => view as BackupView });
  see('g', 'aaaa');
  see('h', 'cccc');
  view = { state: 'active', last: { cluster: 'cccc', predecessors: [], isReleased: false } };
  await watch.poll();
  assert.deepEqual(adopted, ['cccc']);
});
