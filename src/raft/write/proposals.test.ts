import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { Proposals } from './proposals.ts';

test('after a leadership transfer, pending writes wait longer than after a loss of leadership', async () => {
  const clock = new HandClock();
  const outcomes: string[] = [];
  const ended = async (transferredTerm: number): Promise<void> => {
    const proposals = new Proposals<string>({
      clock,
      maxPendingProposals: 10,
      maxProposalBytes: 10,
      proposalTimeoutMs: 10_000,
      outcomeTimeoutMs: 1_000,
    });
    const waiting = proposals.waitForResult(5, 2);
    proposals.onLeadershipEnded(transferredTerm);
    clock.pass(1_000);
    proposals.tick();
    proposals.onApplied(5, 2, 'applied');
    outcomes.push(await waiting.then(String, (error) => error.code));
  };
  await ended(1);
  await ended(2);
  assert.deepEqual(outcomes, ['unknown-outcome', 'applied']);
});
