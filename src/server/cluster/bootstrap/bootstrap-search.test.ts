import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock, turn } from '#testing';
import { encodeTags } from '../gossip/announcement.ts';
import { type BootstrapCandidate, negotiateBootstrap, searchTimeoutMs } from './bootstrap-search.ts';

/** Nodes that see each other's tags at once, if they answer. */
class Pool {
  readonly clock = new HandClock();
  readonly tags = new Map<string, string | undefined>();
  readonly founded: string[] = [];
  isCluster = false;
  isStopping = false;
  areSeedsDown = false;

  /** Starts to look for a cluster. `answers` tells whether its addresses lead to another node. */
  start(name: string, answers: () => boolean, ask?: BootstrapCandidate['tryJoin']): Promise<boolean> {
    const member = ([other, founder]: [string, string | undefined]) =>
      ({ name: other, status: 'alive', tags: new Map(founder === undefined ? [] : [['founder', founder]]) }) as const;
    const parts: BootstrapCandidate = {
      name,
      serf: { members: () => (answers() ? [...this.tags].map(member) : []) },
      tryJoin:
        ask ??
        ((withinMs) =>
          new Promise((resolve) => void this.clock.after(withinMs, () => resolve(answers() && this.tags.size > 1)))),
      areSeedsDown: () => this.areSeedsDown,
      pollForCluster: async () => this.isCluster,
      announce: (bootstrapPhase) => void this.tags.set(name, encodeTags({ bootstrapPhase })['founder']),
      isStopping: () => this.isStopping,
      clock: this.clock,
      logger: silentLogger,
    };
    return negotiateBootstrap(parts).then((bootstraps) => {
      if (bootstraps) {
        this.founded.push(name);
        this.isCluster = true;
      }
      return bootstraps;
    });
  }

  async pass(ms: number): Promise<void> {
    for (let at = 0; at < ms; at += 50) {
      this.clock.pass(50);
      await turn();
    }
  }
}

test('if several nodes look for a cluster at the same time, only the first by name founds one', async () => {
  for (const names of [
    ['a', 'b', 'c'],
    ['c', 'b', 'a'],
    ['b', 'a', 'c'],
  ]) {
    const pool = new Pool();
    const decisions = names.map((name) => pool.start(name, () => true));
    await pool.pass(2_000);
    assert.deepEqual(pool.founded, ['a'], names.join());
    assert.deepEqual(
      await Promise.all(decisions),
      names.map((name) => name === 'a'),
    );
  }
});

test('the search ends as soon as no node can run at the addresses', async () => {
  const pool = new Pool();
  void pool.start('a', () => false);
  await pool.pass(500);
  assert.deepEqual(pool.founded, []);
  pool.areSeedsDown = true;
  await pool.pass(100);
  assert.deepEqual(pool.founded, ['a']);
});

test('without a response, the addresses are tried for a limited time before a cluster is founded', async () => {
  const pool = new Pool();
  void pool.start('a', () => false);
  await pool.pass(searchTimeoutMs - 100);
  assert.deepEqual(pool.founded, []);
  await pool.pass(1_000);
  assert.deepEqual(pool.founded, ['a']);
});

test('an address that never answers delays the founding as long as one that refuses', async () => {
  const pool = new Pool();
  const silent = (withinMs: number): Promise<boolean> =>
    new Promise((resolve) => void pool.clock.after(withinMs, () => resolve(false)));
  void pool.start('a', () => false, silent);
  await pool.pass(searchTimeoutMs - 100);
  assert.deepEqual(pool.founded, []);
  await pool.pass(200);
  assert.deepEqual(pool.founded, ['a']);
});

test('a node that joins this one during the search is noticed, even if the addresses do not answer', async () => {
  const pool = new Pool();
  const silent = (withinMs: number): Promise<boolean> =>
    new Promise((resolve) => void pool.clock.after(withinMs, () => resolve(false)));
  const decision = pool.start('b', () => true, silent);
  await pool.pass(1_000);
  pool.tags.set('a', 'founds');
  await pool.pass(400);
  pool.isCluster = true;
  await pool.pass(1_000);
  assert.equal(await decision, false);
  assert.deepEqual(pool.founded, []);
});

test('a node that is about to found has priority over a lower name that arrives later', async () => {
  const pool = new Pool();
  pool.tags.set('z', 'founds');
  void pool.start('a', () => true);
  await pool.pass(5_000);
  assert.deepEqual(pool.founded, []);
  pool.tags.delete('z');
  await pool.pass(1_000);
  assert.deepEqual(pool.founded, ['a'], 'but not for ever: z is gone without having founded');
});

test('an existing cluster is joined, and a stop ends the wait', async () => {
  const pool = new Pool();
  pool.tags.set('other', undefined);
  pool.isCluster = true;
  const joined = pool.start('a', () => true);
  await pool.pass(1_000);
  assert.equal(await joined, false);
  const stopped = new Pool();
  stopped.tags.set('0', 'asks');
  const decision = stopped.start('a', () => true);
  await stopped.pass(1_000);
  stopped.isStopping = true;
  await stopped.pass(1_000);
  assert.equal(await decision, false);
});
