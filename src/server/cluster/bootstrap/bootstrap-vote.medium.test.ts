import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { encodeTags, type PoolMember } from '../gossip/announcement.ts';
import { BootstrapVote } from './bootstrap-vote.ts';
import { countNodes } from './expected-nodes.ts';

/** Nodes whose gossip arrives only when the test says so. */
class Pool {
  readonly founders: number[] = [];
  readonly #votes: BootstrapVote[];
  readonly #views: Map<number, PoolMember>[];
  readonly #listed: number;

  constructor(size: number, expect: number, listed: number) {
    let ids = 0;
    this.#votes = Array.from({ length: size }, (_, at) => new BootstrapVote(`n${at}`, expect, () => `claim${++ids}`));
    this.#views = this.#votes.map(() => new Map());
    this.#listed = listed;
  }

  hear(at: number, of: number): void {
    const tags = {
      raft_id: '1',
      ...(this.founders.includes(of) ? { cluster: `c${of}` } : encodeTags(this.#votes[of]!.announcement)),
    };
    if (at !== of) this.#views[at]!.set(of, { name: `n${of}`, status: 'alive', tags: new Map(Object.entries(tags)) });
  }

  suspect(at: number, of: number): void {
    const member = this.#views[at]!.get(of);
    if (member) this.#views[at]!.set(of, { ...member, status: 'failed' });
  }

  step(at: number): void {
    if (!this.founders.includes(at) && this.#votes[at]!.step([...this.#views[at]!.values()], this.#listed))
      this.founders.push(at);
  }

  /** These nodes hear each other for a while. */
  meet(...group: number[]): void {
    for (let round = 0; round < 6; round++)
      for (const at of group) {
        for (const of of group) this.hear(at, of);
        this.step(at);
      }
  }
}

test('no cluster is founded before the expected nodes have met', () => {
  const pool = new Pool(3, 3, 1);
  pool.meet(1, 2);
  assert.deepEqual(pool.founders, []);
  pool.meet(0, 1, 2);
  assert.deepEqual(pool.founders, [0]);
});

test('two halves of the listed nodes found nothing until they meet', () => {
  const pool = new Pool(6, 3, 6);
  pool.meet(0, 1, 2);
  pool.meet(3, 4, 5);
  assert.deepEqual(pool.founders, []);
  pool.meet(0, 1, 2, 3, 4, 5);
  assert.deepEqual(pool.founders, [0]);
});

test('exactly one node founds, in whatever order gossip arrives and whichever nodes seem to fail', () => {
  // Without a list, two groups of the expected size must have a node in common.
  const cases = [
    [5, 3, 1],
    [3, 2, 1],
    [6, 3, 6],
    [7, 2, 7],
  ] as const;
  for (const [size, expect, listed] of cases)
    for (let seed = 1; seed <= 200; seed++) {
      const random = new SeededRandom(seed);
      const any = (): number => Math.floor(random.next() * size);
      const pool = new Pool(size, expect, listed);
      for (let turn = 0; turn < 400; turn++) {
        if (random.next() < 0.25) pool.suspect(any(), any());
        else pool.hear(any(), any());
        pool.step(any());
      }
      pool.meet(...Array(size).keys());
      assert.equal(pool.founders.length, 1, `${size} nodes, seed ${seed}`);
    }
});

test('the listed nodes include this one, and count once if they have addresses of both families', () => {
  assert.equal(countNodes(['10.0.0.2:1', '10.0.0.3:1'], '10.0.0.1:1'), 3);
  assert.equal(countNodes(['10.0.0.1:1', '10.0.0.2:1', '[fd00::1]:1', '[fd00::2]:1'], '10.0.0.1:1'), 2);
});
