import { pause } from '@dcache/base';
import type { BaseContext } from '../settings/base-context.js';
import type { LocalNode } from './local-node.js';
import type { Membership } from './membership.js';
import { isVoteNeeded } from './standing.js';

/** Interval of the check, in milliseconds. */
const pollIntervalMs = 250;

/**
 * Keeps a node with a disk running for `--stop-wait` at most, while the cluster would lose its majority without it. A rolling update
 * of Kubernetes does not wait for a pod with a lower number that is down. A node in memory need not wait, because it leaves the
 * cluster. (docs/design/membership.md#updates-of-the-helm-chart)
 */
export async function waitUntilSpared(
  { settings, clock, logger }: BaseContext,
  group: { readonly isMember: boolean; readonly membership: Pick<Membership, 'standing'> },
  localNode: Pick<LocalNode, 'announce'>,
  signal: AbortSignal,
): Promise<void> {
  const { id, inMemory, stopWaitMs } = settings;
  if (inMemory || stopWaitMs === 0 || signal.aborted || !group.isMember) return;
  localNode.announce({ isStopping: true });
  // A follower may have no connection to another one yet. The first check dials it.
  isVoteNeeded(group.membership.standing);
  await pause(clock, pollIntervalMs, signal);
  const endMs = clock.monotonicMs() + stopWaitMs;
  const waits = (): boolean => !signal.aborted && isVoteNeeded(group.membership.standing);
  if (waits())
    logger.warn(
      { id, ms: stopWaitMs },
      'does not stop yet: a voter is down, and the cluster has no majority without this node; start or remove that voter, or send a second signal',
    );
  while (waits() && clock.monotonicMs() < endMs) await pause(clock, pollIntervalMs, signal);
}
