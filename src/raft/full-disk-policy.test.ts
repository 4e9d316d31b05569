import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Logger, utf8 } from '#base';
import { HandClock } from '#testing';
import { MessageType, type NodeId, Role } from './core/message.ts';
import { FullDiskPolicy } from './full-disk-policy.ts';
import { Network } from './test/network.ts';

const tickMs = 10;
/** Ten ticks: the timeout of the network's cores. */
const electionTimeoutMs = 100;

/**
 * Node 1, the leader of a network of cores, with its disk and its log messages. It knows the free space of the others.
 */
class Bench {
  readonly network: Network;
  readonly clock: HandClock = new HandClock();
  readonly storage = { isFull: false };
  readonly transfers: NodeId[] = [];
  readonly said: string[] = [];
  readonly policy: FullDiskPolicy;
  /** Whether other nodes rely on this leader. A transfer then starts later. */
  isReliedOn = false;
  #successor: NodeId | undefined;

  constructor(voters: readonly NodeId[], full: readonly NodeId[]) {
    this.network = new Network(voters);
    const core = this.network.elect(1);
    for (const id of full) this.network.node(id).setFull(true);
    const say = (level: string) => (_: object, message: string) => void this.said.push(`${level} ${message}`);
    const logger: Logger = { debug: () => {}, info: say('info'), warn: say('warn'), error: say('error') } as never;
    this.policy = new FullDiskPolicy({
      storage: this.storage,
      clock: this.clock,
      logger,
      electionTimeoutMs,
      core: () => core,
      transfer: (to) => {
        this.transfers.push(to);
        if (this.isReliedOn) this.#successor = to;
        else core.transferLeader(to);
      },
      successor: () => this.#successor,
    });
    this.tick(1);
  }

  /** Advances the leader by `count` ticks, and delivers its messages. */
  tick(count: number): void {
    for (let i = 0; i < count; i++) {
      this.clock.pass(tickMs);
      this.network.tick(1, [1]);
      this.policy.poll();
      this.network.settle();
    }
  }

  /** Loses all requests to take over the leadership. */
  loseTransfers(): void {
    this.network.lose(MessageType.timeoutNow);
  }

  get code(): string | undefined {
    return this.policy.checkWritable()?.code;
  }

  get leads(): boolean {
    return this.network.node(1).role === Role.leader;
  }
}

test('a leader with a full disk starts a transfer at the first write, and the new leader can accept that write', () => {
  const bench = new Bench([1, 2, 3, 4, 5], [2]);
  assert.equal(bench.code, undefined);
  bench.storage.isFull = true;
  assert.equal(bench.code, 'handing-over');
  bench.network.settle();
  assert.deepEqual([bench.transfers, bench.network.node(3).role], [[3], Role.leader]);
});

test('while others rely on a leader with a full disk, the transfer waits, and no write is refused with disk-full', () => {
  const bench = new Bench([1, 2, 3], []);
  bench.isReliedOn = true;
  bench.storage.isFull = true;
  for (let i = 0; i < 50; i++) {
    assert.equal(bench.code, 'handing-over');
    bench.tick(1);
  }
  assert.equal(bench.transfers.length, 1);
});

test('a leader with a full disk also starts a transfer without a write, and logs it once', () => {
  const bench = new Bench([1, 2, 3], []);
  bench.storage.isFull = true;
  bench.tick(30);
  assert.equal(bench.leads, false);
  assert.equal(bench.transfers.length, 1);
  assert.deepEqual(bench.said, ['warn this disk is full; transferring leadership to a node with free space']);
});

test('if the disks of a majority are full, the leader stays and refuses writes until there is space', () => {
  for (const full of [
    [1, 2],
    [2, 3],
    [1, 2, 3],
  ]) {
    const bench = new Bench(
      [1, 2, 3],
      full.filter((id) => id !== 1),
    );
    bench.storage.isFull = full.includes(1);
    bench.tick(1000);
    assert.deepEqual(
      [bench.leads, bench.network.node(1).term, bench.transfers, bench.code],
      [true, 2, [], 'disk-full'],
    );
    assert.deepEqual(bench.policy.checkWritable()?.full, full);
    assert.deepEqual(bench.said, ['error rejecting writes because disks are full']);
    bench.storage.isFull = false;
    for (const id of [2, 3]) bench.network.node(id).setFull(false);
    bench.tick(1);
    assert.equal(bench.code, undefined);
    assert.deepEqual(bench.said.slice(1), ['info accepting writes again because disk space is available']);
  }
});

test('the error names the nodes with full disks and the silent nodes', () => {
  const bench = new Bench([1, 2, 3], [2]);
  bench.network.isolate(3);
  bench.tick(30);
  const { full, silent, message } = bench.policy.checkWritable()!;
  assert.deepEqual([full, silent], [[2], [3]]);
  assert.match(message, /no disk space for the log on node 2, and node 3 cannot be reached$/);
});

test('the leader waits for a voter that has not reported its free space yet, and does not try it', () => {
  const bench = new Bench([1, 2, 3], []);
  const { network } = bench;
  network.node(1).transferLeader(2);
  network.settle();
  network.node(2).transferLeader(1);
  network.settle();
  bench.storage.isFull = true;
  assert.deepEqual([bench.code, bench.transfers], ['handing-over', []]);
  bench.tick(2);
  assert.equal(bench.leads, false);
});

test('if a voter does not take over, another is tried; then writes are refused, with a pause that doubles each time', () => {
  const bench = new Bench([1, 2, 3], []);
  bench.loseTransfers();
  bench.storage.isFull = true;
  const codes: (string | undefined)[] = [];
  for (let i = 0; i < 1000; i++) {
    bench.tick(1);
    codes.push(bench.code);
  }
  assert.deepEqual(new Set(bench.transfers.slice(0, 2)), new Set([2, 3]));
  const isRefused = codes.map((code) => code === 'disk-full');
  const pauses: number[] = [];
  for (let at = 0; at < isRefused.length; at++)
    if (isRefused[at]) pauses.push(isRefused[at - 1] ? pauses.pop()! + 1 : 1);
  // In ticks: 2, 4 and 8 election timeouts, which is the maximum. Between pauses, each of the two others is tried for
  // one election timeout.
  assert.deepEqual(pauses.slice(0, 5), [20, 40, 80, 80, 80]);
  assert.equal(bench.transfers.length, 22);
  assert.equal(bench.network.node(1).term, 2);
  assert.equal(bench.said.length, 3, bench.said.join('\n'));
});

test('a voter with a full disk is not tried, even if no other voter takes over', () => {
  const bench = new Bench([1, 2, 3, 4, 5], [2]);
  bench.loseTransfers();
  bench.storage.isFull = true;
  bench.tick(100);
  assert.deepEqual([...new Set(bench.transfers)].sort(), [3, 4, 5]);
});

test("the pause has a maximum length, and ends when the leader's disk has space", () => {
  const bench = new Bench([1, 2, 3], []);
  bench.loseTransfers();
  bench.storage.isFull = true;
  bench.tick(20_000);
  const before = bench.transfers.length;
  // In ten election timeouts, there are two attempts of one election timeout each.
  bench.tick(1_000);
  assert.equal(bench.transfers.length - before, 20);
  bench.storage.isFull = false;
  bench.tick(11);
  assert.equal(bench.code, undefined);
  bench.storage.isFull = true;
  assert.equal(bench.code, 'handing-over');
  // Both are tried again, and the first pause is short again.
  const start = bench.transfers.length;
  bench.tick(20 + 20 + 2);
  assert.equal(bench.transfers.length - start, 2);
});

/** A leader with a full disk at the start of a long pause. All transfer requests are lost. */
function paused(voters: readonly NodeId[], prepare: (network: Network) => void = () => {}): Bench {
  const bench = new Bench(voters, []);
  prepare(bench.network);
  const { filter } = bench.network;
  bench.network.filter = (message) => message.type !== MessageType.timeoutNow && filter(message);
  bench.storage.isFull = true;
  for (let pauses = 0, wasPaused = false; pauses < 4;) {
    bench.tick(1);
    const isPaused = bench.code === 'disk-full';
    if (isPaused && !wasPaused) pauses++;
    wasPaused = isPaused;
  }
  bench.transfers.length = 0;
  return bench;
}

/** Whether no voter is tried in the rest of the pause, which is eighty ticks. */
function staysPaused(bench: Bench): boolean {
  bench.tick(70);
  return bench.leads && bench.code === 'disk-full' && bench.transfers.length === 0;
}

test('the pause ends when a silent voter with free space responds again, because it may be able to lead', () => {
  const isolated = (network: Network): void => network.isolate(3);
  assert.ok(staysPaused(paused([1, 2, 3, 4, 5], isolated)));
  const bench = paused([1, 2, 3, 4, 5], isolated);
  bench.network.heal();
  bench.tick(2);
  assert.equal(bench.leads, false);
});

test('the pause also ends when a voter responds that was silent for only a part of it', () => {
  // With three voters, there is no quorum with free space in the meantime. That is a different reason to refuse writes.
  for (const voters of [
    [1, 2, 3],
    [1, 2, 3, 4, 5],
  ]) {
    const bench = paused(voters);
    bench.network.isolate(3);
    bench.tick(25);
    assert.deepEqual([bench.leads, bench.code, bench.transfers], [true, 'disk-full', []]);
    bench.network.heal();
    bench.tick(2);
    assert.equal(bench.leads, false);
  }
});

test('the pause ends when a voter with free space has received the complete log', () => {
  // Node 3 receives heartbeats, but no entries.
  const lagging = (network: Network): void => {
    network.filter = ({ type, to }) => type !== MessageType.append || to !== 3;
    network.node(1).propose(utf8('a'));
  };
  assert.ok(staysPaused(paused([1, 2, 3, 4, 5], lagging)));
  const bench = paused([1, 2, 3, 4, 5], lagging);
  bench.network.heal();
  bench.tick(3);
  assert.deepEqual([bench.leads, bench.transfers], [false, [3]]);
});

test('the pause does not end if a voter only lacks entries briefly, or catches up during its attempt', () => {
  const bench = paused([1, 2, 3, 4, 5]);
  bench.network.node(1).propose(utf8('a'));
  bench.policy.poll();
  assert.ok(staysPaused(bench));
  const behind = paused([1, 2, 3, 4, 5], (network) => {
    network.filter = ({ type, to }) => type !== MessageType.append || to !== 3;
    network.node(1).propose(utf8('a'));
  });
  // In the next round, node 3 is tried last.
  while (behind.transfers.at(-1) !== 3) behind.tick(1);
  behind.loseTransfers();
  behind.tick(75);
  assert.deepEqual(behind.transfers.slice(-2), [5, 3]);
});

test('the pause ends when the disk of another voter has space again', () => {
  const full = (network: Network): void => network.node(3).setFull(true);
  assert.ok(staysPaused(paused([1, 2, 3, 4, 5], full)));
  const bench = paused([1, 2, 3, 4, 5], full);
  bench.network.heal();
  bench.network.node(3).setFull(false);
  bench.tick(2);
  assert.equal(bench.leads, false);
});

test('a silent voter is not tried, even if it had free space', () => {
  const bench = paused([1, 2, 3, 4, 5], (network) => network.isolate(3));
  bench.tick(200);
  assert.deepEqual([...new Set(bench.transfers)].sort(), [2, 4, 5]);
});

test('a follower with a full disk refuses no writes and starts no transfer', () => {
  const bench = new Bench([1, 2, 3], []);
  bench.network.node(1).transferLeader(2);
  bench.network.settle();
  bench.storage.isFull = true;
  bench.tick(1);
  assert.deepEqual([bench.leads, bench.code, bench.said], [false, undefined, []]);
});
