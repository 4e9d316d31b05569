import { pause } from '#base';
import type { BaseContext } from '../config/settings/base-context.ts';
import type { LocalNode } from './local-node.ts';
import type { Membership } from './membership/membership.ts';
import { isVoteNeeded } from './membership/standing.ts';

/** Interval at which a stopping node checks whether the cluster still needs its vote. */
const pollIntervalMs = 250;

/**
 * Keeps a durable node running for up to `--stop-wait` while the cluster would lose its majority without it. This is
 * needed because a Kubernetes rolling update does not wait for an unavailable pod with a lower ordinal. An in-memory
 * node leaves the cluster, so it need not wait (docs/design/membership.md#updates-of-the-helm-chart).
 */
export async function waitUntilSafeToStop(
  { settings, clock, logger }: BaseContext,
  replica: { readonly isMember: boolean; readonly cluster: { membership: Pick<Membership, 'observeVoters'> } },
  localNode: Pick<LocalNode, 'announce'>,
  signal: AbortSignal,
): Promise<void> {
  const { id, inMemory, stopWaitMs } = settings;
  if (inMemory || stopWaitMs === 0 || signal.aborted || !replica.isMember) return;
  localNode.announce({ isStopping: true });
  // Followers may not be connected to each other yet. This first call only serves to dial them.
  isVoteNeeded(replica.cluster.membership.observeVoters());
  await pause(clock, pollIntervalMs, signal);
  const endMs = clock.monotonicMs() + stopWaitMs;
  const mustWait = (): boolean => !signal.aborted && isVoteNeeded(replica.cluster.membership.observeVoters());
  if (mustWait())
    logger.warn(
      { id, ms: stopWaitMs },
      'delaying shutdown: a voter is down, and the cluster has no majority without this node; start or remove that voter, or send a second signal',
    );
  while (mustWait() && clock.monotonicMs() < endMs) await pause(clock, pollIntervalMs, signal);
}
