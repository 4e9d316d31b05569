import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { Witness } from './witness.ts';

const leaseMs = 9_000;
const record = { cluster: 'one', term: 3, leader: 'partner', position: { index: 10 }, isReleased: false };
const usual = { leaderlessMs: 100, isSteady: true, voteMs: 0, losesRace: false, voters: [1, 2], isAtomic: true };

/** What a voter does that has lost its leader. Its log ends at index 10 of term 3. */
async function stepsOf(head: Partial<typeof record>, facts: Partial<typeof usual> = {}): Promise<string> {
  const { leaderlessMs, isSteady, voteMs, losesRace, voters, isAtomic } = { ...usual, ...facts };
  const clock = new HandClock();
  const steps: string[] = [];
  const objects = new Set<string>();
  const create = async (name: string) => !isAtomic || (!objects.has(name) && objects.add(name) && true);
  const archive = { probe: async () => {}, storage: { create, delete: async () => {} } };
  const chain = { head: { ...record, ...head }, read: async () => {}, archive };
  const warn = (_: object, text: string) =>
    /not atomic.*Upgrade or replace the object store/.test(text) && steps.push('warns');
  const vote = async (): Promise<boolean> => {
    steps.push('asks');
    clock.pass(voteMs);
    if (losesRace) chain.head.term = 4;
    return !losesRace;
  };
  const log = {
    node: { mayAskWitness: true, standBeforeWitness: () => 4, leadWithWitness: () => steps.push('leads') },
    status: () => ({ id: 1, term: 3, lastTerm: 3, lastIndex: 10, confState: { voters } }),
    onLeaderChange: (listener: () => void) => listener(),
  };
  let ask!: () => Promise<void>;
  const context = {
    ...{ clock, chain, logger: { ...silentLogger, warn }, timing: { leaseMs }, node: { cluster: () => 'one' } },
    replica: { log, hasLeader: false },
    uploader: { id: 'self', vote },
    lease: { isSteady, regain: (append: typeof vote) => append() },
    tasks: {
      signal: {},
      errors: new Map(),
      wake: () => {},
      repeat: (_: string, _ms: unknown, run: typeof ask) => (ask = run),
    },
  };
  const witness = new Witness(
    context as never,
    () => true,
    () => true,
  );
  witness.start();
  assert.equal(witness.canVote, false, 'the object store is not tested yet');
  clock.pass(leaderlessMs);
  await ask();
  if (!isAtomic) await ask();
  assert.equal(witness.canVote, isAtomic);
  return steps.join(' ');
}

test('the backup votes only for one of two voters whose log reaches its last record', async () => {
  assert.equal(await stepsOf({}), 'asks leads');
  assert.equal(await stepsOf({ term: 4, leader: 'self' }), 'asks leads');
  for (const head of [{ term: 4 }, { position: { index: 11 } }, { cluster: 'two' }, { isReleased: true }])
    assert.equal(await stepsOf(head), '', JSON.stringify(head));
  assert.equal(await stepsOf({}, { voters: [1, 2, 3] }), '');
});

test('an object store without an atomic condition gets no vote, and causes one warning, also with one voter', async () => {
  assert.equal(await stepsOf({}, { isAtomic: false }), 'warns');
  assert.equal(await stepsOf({}, { isAtomic: false, voters: [1] }), 'warns');
});

test('a vote that is lost, or that outlasts the lease, makes no leader', async () => {
  assert.equal(await stepsOf({}, { losesRace: true }), 'asks');
  assert.equal(await stepsOf({}, { voteMs: leaseMs }), 'asks');
});

test('a voter first waits for its partner, and longer after its own pause', async () => {
  assert.equal(await stepsOf({}, { leaderlessMs: 99 }), '');
  assert.equal(await stepsOf({}, { isSteady: false, leaderlessMs: 1_999 }), '');
  assert.equal(await stepsOf({}, { isSteady: false, leaderlessMs: 2_000 }), 'asks leads');
});
