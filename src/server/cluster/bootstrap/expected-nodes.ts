import { type Address, type Clock, formatAddress, inTime, type Logger, pause } from '#base';
import { lookUp, type Serf } from '#serf';
import type { PoolMember } from '../gossip/announcement.ts';
import type { BootstrapVote } from './bootstrap-vote.ts';

/** A node with `--bootstrap-expect` that belongs to no cluster yet. */
export interface ExpectingNode {
  readonly serf: Pick<Serf, 'members' | 'join'>;
  readonly name: string;
  readonly join: readonly Address[];
  readonly vote: BootstrapVote;
  /** Whether a member is relevant to the vote, and so can prevent the bootstrap. */
  readonly isRelevant: (member: PoolMember) => boolean;
  /** Whether this node has adopted a cluster or is stopping. */
  readonly isSettled: () => boolean;
  /** Publishes this node's current vote through gossip. */
  readonly announce: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Interval between steps of the vote. */
const stepMs = 50;
/** The interval between DNS lookups of the `join` addresses, and the lookup timeout, in milliseconds. */
const resolveIntervalMs = 1_000;
const lookupTimeoutMs = 5_000;
/** A join attempt ends by the time the next lookup starts another. */
const joinTimeoutMs = resolveIntervalMs;
/** How long the elected node waits for unresponsive `join` addresses, whose nodes may already have a cluster. */
const maxSilentMs = 30_000;
/** Delay before the node logs what it is waiting for, and the interval between reminders. */
const firstLogDelayMs = 5_000;
const logAgainMs = 60_000;

/** Runs the vote. Resolves to true if this node is elected to bootstrap, or to false if a cluster exists. */
export async function runBootstrapElection(node: ExpectingNode): Promise<boolean> {
  const { serf, name, vote, clock, logger } = node;
  const stopController = new AbortController();
  // The number of nodes at the `join` addresses, including this node. Unknown until the addresses are resolved.
  let listedCount: number | undefined;
  let endpoints: readonly string[] = [];
  /** The endpoints whose last join attempt succeeded or failed without timing out. */
  const responsive = new Set<string>();
  const keepContactingEndpoints = async (): Promise<void> => {
    while (!stopController.signal.aborted) {
      endpoints = await resolveAll(node);
      listedCount = countNodes(endpoints, ownEndpoint(node));
      if (!stopController.signal.aborted) contact(node, endpoints, responsive);
      await pause(clock, resolveIntervalMs, stopController.signal);
    }
  };
  void keepContactingEndpoints();
  let electedAtMs: number | undefined;
  let logAtMs = clock.monotonicMs() + firstLogDelayMs;
  /** Runs one step of the vote, and returns whether this node should bootstrap now. */
  const advanceVote = (): boolean => {
    if (listedCount === undefined) return false;
    const previousAnnouncement = JSON.stringify(vote.announcement);
    const others = serf.members().filter((member) => member.name !== name && node.isRelevant(member));
    const isElected = vote.step(others, listedCount);
    const silentEndpoints = isElected
      ? undiscoveredEndpoints(node, endpoints).filter((endpoint) => !responsive.has(endpoint))
      : [];
    electedAtMs = isElected ? (electedAtMs ?? clock.monotonicMs()) : undefined;
    if (isElected && silentEndpoints.length === 0) return true;
    if (electedAtMs !== undefined && clock.monotonicMs() > electedAtMs + maxSilentMs) return true;
    if (JSON.stringify(vote.announcement) !== previousAnnouncement) node.announce();
    if (clock.monotonicMs() < logAtMs) return false;
    logAtMs = clock.monotonicMs() + logAgainMs;
    const obstacle = isElected
      ? `no response from ${silentEndpoints.join(', ')}, which may already have a cluster`
      : vote.obstacle;
    logger.warn({ id: name, waitsForPeers: true }, `waiting for a cluster: ${obstacle}`);
    return false;
  };
  try {
    while (!node.isSettled()) {
      if (advanceVote()) return true;
      await pause(clock, stepMs);
    }
    return false;
  } finally {
    stopController.abort();
  }
}

/** Counts the nodes at these endpoints, including this node. A node can have both an IPv4 and an IPv6 address. */
export function countNodes(endpoints: readonly string[], selfEndpoint: string): number {
  const all = [...new Set([...endpoints, selfEndpoint])];
  const ipv6Count = all.filter((endpoint) => endpoint.startsWith('[')).length;
  return Math.max(ipv6Count, all.length - ipv6Count);
}

function ownEndpoint({ serf, name }: ExpectingNode): string {
  const { address, port } = serf.members().find((member) => member.name === name)!;
  return formatAddress(address, port);
}

/** Resolves the `join` addresses to endpoints. A name that does not resolve counts as one node. */
async function resolveAll({ join, clock }: ExpectingNode): Promise<string[]> {
  const resolve = ({ host, port }: Address): Promise<string[]> =>
    inTime(clock, lookupTimeoutMs, lookUp(host), () => new Error('no response')).then(
      (found) => found.map(({ address }) => formatAddress(address, port)),
      () => [formatAddress(host, port)],
    );
  return (await Promise.all(join.map(resolve))).flat();
}

function undiscoveredEndpoints({ serf }: ExpectingNode, endpoints: readonly string[]): string[] {
  const alive = serf.members().filter(({ status }) => status === 'alive');
  const liveEndpoints = new Set(alive.map(({ address, port }) => formatAddress(address, port)));
  return endpoints.filter((endpoint) => !liveEndpoints.has(endpoint));
}

/**
 * Contacts the endpoints that are not in gossip yet. This is needed because the `Joiner` stops once it has reached some
 * nodes through a DNS name, but that name may gain addresses later. Errors are ignored here, because the `Joiner` logs
 * them.
 */
function contact(node: ExpectingNode, endpoints: readonly string[], responsive: Set<string>): void {
  for (const endpoint of undiscoveredEndpoints(node, endpoints)) {
    const signal = AbortSignal.timeout(joinTimeoutMs);
    const recordOutcome = (): void => {
      if (signal.aborted) responsive.delete(endpoint);
      else responsive.add(endpoint);
    };
    node.serf.join([endpoint], { signal }).then(recordOutcome, recordOutcome);
  }
}
