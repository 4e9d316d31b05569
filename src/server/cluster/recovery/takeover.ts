import { settingName } from '#base';
import type { RaftStatus } from '#raft';
import type { LogEnd } from './recovery-plan.ts';

/*
 * A forced takeover forks the history of a cluster, so the nodes that it has abandoned must never replicate with the
 * survivors again. The survivors continue at the next multiple of `termsPerEpoch`. Raft stores the term, passes it on
 * to new members and ignores lower terms, so no abandoned node can depose their leader.
 * (docs/design/membership.md#a-takeover-is-final)
 */

/**
 * Number of terms reserved for an epoch, which is the period between two takeovers. At one election per second, it
 * would take 30 years to use them up.
 */
const termsPerEpoch = 1_000_000_000;

/**
 * The most takeovers that a node can plausibly miss while it is away. A term that is further ahead is treated as
 * corrupt, and must not stop the node.
 */
const maxMissedTakeovers = 1_000;

/** The `IdFile` that keeps an abandoned node from starting. It contains the Raft ID of that node. */
export const abandonedFileName = 'abandoned';

/** Returns the number of takeovers that preceded a term. */
export function epochOf(term: number): number {
  return Math.floor(term / termsPerEpoch);
}

/** The term at which a survivor with this log continues. */
export function takeoverTermOf({ lastTerm }: LogEnd): number {
  return (epochOf(lastTerm) + 1) * termsPerEpoch;
}

/** Whether a node's log predates a takeover that happened before `laterTerm`. */
export function hasMissedTakeover(node: LogEnd & Pick<RaftStatus, 'term'>, laterTerm: number): boolean {
  const missedTakeovers = epochOf(laterTerm) - epochOf(Math.max(node.term, node.lastTerm));
  // An empty log has no history that could conflict with the survivors' log.
  return node.lastIndex > 0 && missedTakeovers > 0 && missedTakeovers <= maxMissedTakeovers;
}

/** The error that stops a node whose cluster has continued without it after a takeover. */
export class AbandonedError extends Error {
  readonly code = 'superseded';

  /** `dataDir` is undefined for an in-memory node. */
  constructor(dataDir: string | undefined) {
    const remedy =
      dataDir === undefined
        ? 'Restart it to join as a new member'
        : `Move ${settingName('data-dir')} ${dataDir} to another location and restart the node; it then joins as a new member. ` +
          'The directory may have writes that the cluster does not have (docs/runbooks/replaced-data.md)';
    super(
      `this node is stopping, because its cluster has continued without it after CLUSTER FAILOVER TAKEOVER, and its data is outdated. ${remedy}`,
    );
  }
}
