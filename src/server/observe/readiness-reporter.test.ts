import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import type { Member } from '#serf';
import { HandClock } from '#testing';
import type { PoolMember } from '../cluster/gossip/announcement.ts';
import { firstWarningDelayMs, ReadinessReporter, warningIntervalMs } from './readiness-reporter.ts';

interface Situation {
  bootstrap?: boolean;
  inMemory?: boolean;
  addresses?: string[];
  fault?: string;
  /** Name, status and cluster of the other nodes. */
  pool?: [string, Member['status'], string?, string?][];
  quorumFault?: string;
  cluster?: string;
  isMember?: boolean;
  hasLeader?: boolean;
  isReady?: boolean;
  isWaitingForBackup?: boolean;
  isStopping?: boolean;
}

function make(situation: Situation) {
  const clock = new HandClock();
  const said: string[] = [];
  const member = (name: string, status: PoolMember['status'], cluster?: string, quorum?: string) => {
    const tags = Object.entries({ ...(cluster && { cluster }), ...(quorum && { quorum }) });
    return { name, status, tags: new Map(tags) };
  };
  const { bootstrap = false, inMemory = true } = situation;
  const waiting = new ReadinessReporter({
    settings: { id: 'me', bootstrap, inMemory, dataDir: '/d' },
    localNode: {
      serf: {
        address: '127.0.0.1:9000',
        members: () => [member('me', 'alive'), ...(situation.pool ?? []).map((one) => member(...one))],
      },
      joiner: { addresses: situation.addresses ?? [], fault: situation.fault },
      log: { cluster: situation.cluster },
    },
    replica: {
      isMember: situation.isMember ?? false,
      hasLeader: situation.hasLeader ?? false,
      cluster: { quorum: { fault: situation.quorumFault } },
      serving: {
        checkReady: () => situation.isReady ?? false,
        get isLeaving() {
          return situation.isStopping ?? false;
        },
        whyFenced: undefined,
      },
    },
    isWaitingForBackup: () => situation.isWaitingForBackup ?? false,
    clock,
    logger: {
      ...silentLogger,
      info: (_: object, message: string) => void said.push(message),
      warn: (_: object, message: string) => void said.push(message),
    },
  });
  waiting.start();
  return { clock, said, waiting };
}

/** The message after 30 seconds. */
function later(situation: Situation): string {
  const { clock, said } = make(situation);
  said.length = 0;
  clock.pass(firstWarningDelayMs);
  assert.ok(said.length <= 1);
  return said[0] ?? '';
}

test('a node without --bootstrap and --join reports at once what is missing and what it waits for', () => {
  const [line, ...more] = make({}).said;
  assert.match(
    line!,
    /^neither --bootstrap nor --join was given, .* until a cluster member contacts it at 127\.0\.0\.1:9000/,
  );
  assert.match(line!, /--bootstrap\. To join a cluster, start it with --join HOST:PORT/);
  assert.deepEqual(more, []);
  assert.match(
    make({ inMemory: false }).said[0]!,
    /^no cluster was found in --data-dir \/d, and neither --bootstrap nor/,
  );
});

test('a node that founds or joins a cluster, or belongs to one, reports nothing at first', () => {
  for (const situation of [{ bootstrap: true }, { addresses: ['a:1'] }, { inMemory: false, cluster: 'c' }])
    assert.deepEqual(make(situation).said, []);
});

test('after 30 seconds it reports what it has and has not found', () => {
  const addresses = ['a:1'];
  assert.equal(
    later({ addresses, fault: 'a:1: connect ECONNREFUSED' }),
    'not ready after 30 s: this node has not joined a cluster; gossip has discovered no other node, and no peer is reachable at a:1 (a:1: connect ECONNREFUSED)',
  );
  assert.match(later({}), /gossip has discovered no other node; use --bootstrap or --join$/);
  assert.match(
    later({
      addresses,
      pool: [
        ['n2', 'alive'],
        ['n3', 'failed'],
      ],
    }),
    /gossip has discovered n2, n3 \(failed\), and none of them has a cluster: start one of them with --bootstrap$/,
  );
  assert.match(
    later({
      addresses,
      pool: [
        ['n2', 'alive', 'x'],
        ['n3', 'alive', 'y'],
      ],
    }),
    /several clusters: x, y$/,
  );
  assert.match(
    later({ cluster: 'c', isMember: true, pool: [['n2', 'failed', 'c']] }),
    /cluster c has no leader: more than half of its members must be running and able to reach each other; gossip has discovered n2 \(failed\)$/,
  );
  assert.match(
    later({ addresses, cluster: 'c', pool: [['n2', 'alive', 'c']] }),
    /no leader has added this node to cluster c; /,
  );
  const many = later({ pool: Array.from({ length: 1_000 }, (_, i) => [`n${i}`, 'alive']) });
  assert.ok(many.includes('n9, 990 more') && many.length < 300, many);
});

test('the message is repeated every five minutes, and a ready node that becomes unready reports it after 30 s', () => {
  const situation: Situation = { addresses: ['a:1'] };
  const { clock, said } = make(situation);
  clock.pass(firstWarningDelayMs - 1);
  assert.equal(said.length, 0);
  clock.pass(1);
  assert.equal(said.length, 1);
  clock.pass(warningIntervalMs - 1);
  assert.equal(said.length, 1);
  clock.pass(1);
  assert.match(said[1]!, /^not ready after 330 s: /);
  situation.isReady = true;
  clock.pass(2 * warningIntervalMs);
  assert.equal(said.length, 2);
  situation.isReady = false;
  clock.pass(firstWarningDelayMs - 1_000);
  assert.equal(said.length, 3, 'the time counts from the moment at which it was ready last');
  clock.pass(1_000);
  assert.match(said[3]!, /^not ready after 30 s: /);
});

test('a node that is only catching up or stopping reports nothing', () => {
  assert.equal(later({ cluster: 'c', hasLeader: true }), '');
  const { clock, said, waiting } = make({ addresses: ['a:1'] });
  waiting.stop();
  clock.pass(firstWarningDelayMs + warningIntervalMs);
  assert.deepEqual(said, []);
  assert.equal(clock.pendingTimers, 0);
});

test('if a majority was restarted without its data, this is reported as the reason, on all nodes', () => {
  const quorumFault = 'cluster c cannot elect';
  assert.equal(later({ cluster: 'c', isMember: true, quorumFault }), 'not ready after 30 s: cluster c cannot elect');
  assert.match(
    later({
      cluster: 'c',
      pool: [
        ['n1', 'alive', 'c'],
        ['n3', 'alive', 'c', 'lost'],
      ],
    }),
    /^not ready after 30 s: cluster c cannot elect a leader to add this node, because at least half of its members .* without their data, as reported by n3\. Do not stop n3, .*lost-quorum\.md$/,
  );
  for (const other of [
    ['n3', 'failed', 'c', 'lost'],
    ['n3', 'alive', 'd', 'lost'],
  ] as const)
    assert.match(
      later({ cluster: 'c', pool: [['n1', 'alive', 'c'], [...other]] }),
      /no leader has added this node to cluster c/,
    );
});

test('one line gives the reason when a node stops being ready, unless that is brief or the node is stopping', () => {
  const situation: Situation = { cluster: 'c', isMember: true, pool: [['n2', 'failed', 'c']] };
  const { clock, said } = make(situation);
  const pass = (isReady: boolean, seconds: number): void => {
    situation.isReady = isReady;
    clock.pass(seconds * 1_000);
  };
  pass(true, 1);
  pass(false, 1);
  pass(true, 1);
  pass(false, 9);
  pass(true, 5);
  situation.isStopping = true;
  pass(false, 9);
  assert.deepEqual(said, [
    'no longer ready: it has no leader; gossip has discovered n2 (failed)',
    'ready again after 10 s',
  ]);
});

test('a node that joins after a standby does not report that it is no longer ready', () => {
  const situation = { bootstrap: true, isWaitingForBackup: true, isMember: true, hasLeader: true };
  const { clock, said } = make(situation);
  clock.pass(2 * firstWarningDelayMs);
  situation.isWaitingForBackup = false;
  clock.pass(5_000);
  assert.deepEqual(said, []);
});

test('a node that has been ready reports nothing on standby, and counts its outage from the end of the standby', () => {
  const situation: Situation = { cluster: 'c', isMember: true, hasLeader: true, isReady: true };
  const { clock, said } = make(situation);
  clock.pass(1_000);
  situation.isReady = false;
  clock.pass(1_000);
  situation.isWaitingForBackup = true;
  clock.pass(2 * firstWarningDelayMs);
  situation.isWaitingForBackup = false;
  clock.pass(1_000);
  assert.deepEqual(said, []);
  clock.pass(1_000);
  assert.deepEqual(said, ['no longer ready: it is loading a snapshot']);
});
