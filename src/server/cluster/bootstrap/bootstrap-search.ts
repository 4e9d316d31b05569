import { type Clock, type Logger, pause, timeoutScale } from '#base';
import type { Pool, PoolMember } from '../gossip/announcement.ts';
import { announcementOf } from '../gossip/announcement.ts';

/** A node that may bootstrap the cluster, and its view of the gossip pool. */
export interface BootstrapCandidate {
  readonly serf: Pool;
  /** This node's name. */
  readonly name: string;
  /** Contacts the `join` addresses, and resolves to whether a node responded within this time. */
  readonly tryJoin: (withinMs: number) => Promise<boolean>;
  /**
   * Whether all `join` addresses have failed and no node can be running there. The search can then end early, because a
   * node that starts later will discover this node.
   */
  readonly areSeedsDown: () => boolean;
  /** Checks the pool for a cluster and adopts it. Returns whether this node belongs to one now. */
  readonly pollForCluster: () => Promise<boolean>;
  /** Announces this node's bootstrap progress through gossip. */
  readonly announce: (phase: 'searching' | 'bootstrapping') => void;
  readonly isStopping: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long the `join` addresses are tried before the node assumes that there is no cluster, in milliseconds. */
export const searchTimeoutMs = 3_000;
const searchPollMs = 300;
/** How long to wait for gossip about other nodes that started at the same time, in milliseconds. */
const settleMs = 400;

/**
 * How long a node without `join` addresses waits for members of an existing cluster, in milliseconds. They try to reach
 * a lost member at least once a second (see the retry delays in `peers/dials.ts` and `joiner.ts`).
 */
export const contactWaitMs: number = 1_500 * timeoutScale;
const contactPollMs = 50;

/**
 * Waits briefly before bootstrapping, and returns whether an existing cluster has contacted this node. A restarted
 * in-memory bootstrap node has forgotten its cluster and has no address to join. Without this wait, it would accept
 * writes in a new cluster until it discovered the others.
 */
export async function waitForExistingCluster({
  pollForCluster,
  isStopping,
  clock,
}: Pick<BootstrapCandidate, 'pollForCluster' | 'isStopping' | 'clock'>): Promise<boolean> {
  const deadlineMs = clock.monotonicMs() + contactWaitMs;
  while (!isStopping() && clock.monotonicMs() < deadlineMs) {
    if (await pollForCluster()) return true;
    await pause(clock, contactPollMs);
  }
  return false;
}

/**
 * Searches for peers, and returns whether this node, which has both `--bootstrap` and `--join`, must bootstrap the
 * cluster. Returns false if a cluster exists. If several such nodes start at the same time, only the node with the
 * lowest name bootstraps. Each node announces that it is searching, so that a node that connects later sees the nodes
 * that are already searching.
 */
export async function negotiateBootstrap(node: BootstrapCandidate): Promise<boolean> {
  const { clock, logger, name } = node;
  node.announce('searching');
  if (!(await searchForPeers(node))) {
    node.announce('bootstrapping');
    return true;
  }
  await pause(clock, settleMs);
  let loggedBootstrapper = '';
  for (;;) {
    if (node.isStopping() || (await node.pollForCluster())) return false;
    const bootstrapper = preferredBootstrapper(node);
    if (bootstrapper === undefined) {
      // Announce in the same event loop turn as the check, so that every node that joins later sees the announcement.
      node.announce('bootstrapping');
      return true;
    }
    if (bootstrapper !== loggedBootstrapper)
      logger.info({ id: name, founder: bootstrapper }, `waiting for ${bootstrapper} to bootstrap the cluster`);
    loggedBootstrapper = bootstrapper;
    await pause(clock, searchPollMs);
  }
}

/**
 * Searches the `join` addresses, and returns whether another node responded in time. Returns false early if this node
 * is stopping or no node can be running at those addresses.
 */
async function searchForPeers(node: BootstrapCandidate): Promise<boolean> {
  const deadlineMs = node.clock.monotonicMs() + searchTimeoutMs;
  for (;;) {
    const remainingMs = deadlineMs - node.clock.monotonicMs();
    if (node.isStopping() || node.areSeedsDown() || remainingMs <= 0) return false;
    // Wait in short steps, because another node may join this one meanwhile.
    if ((await node.tryJoin(Math.min(contactPollMs, remainingMs))) || otherLiveMembers(node).length > 0) return true;
  }
}

/**
 * Returns the node that should bootstrap instead: one that has already begun, or a searching node with a lower name.
 */
function preferredBootstrapper(node: BootstrapCandidate): string | undefined {
  const candidates = otherLiveMembers(node);
  const activeBootstrapper = candidates.find((member) => announcementOf(member).bootstrapPhase === 'bootstrapping');
  if (activeBootstrapper) return activeBootstrapper.name;
  const searchingNodes = candidates.filter((member) => announcementOf(member).bootstrapPhase === 'searching');
  return searchingNodes.find(({ name }) => name < node.name)?.name;
}

function otherLiveMembers({ serf, name }: BootstrapCandidate): PoolMember[] {
  return serf.members().filter((member) => member.name !== name && member.status === 'alive');
}
