import type { NodeStatus, ServerInfo } from '#protocol';
import { escapeLine } from '../output/format.ts';

/** The roles that accept writes: a cluster's leader, and any node that runs a storage engine instead of Raft. */
const writableRoles: ReadonlySet<string> = new Set(['leader', 'engine']);

/** A server's status, or the error that occurred while querying it. */
export type ServerView =
  | (Pick<NodeStatus, 'id' | 'raftId' | 'cluster' | 'role' | 'appliedIndex' | 'servers' | 'faultTolerance'> & {
      readonly isDiskFull?: boolean;
    })
  | { readonly id: string; readonly error: string };
type StatusReply = Exclude<ServerView, { readonly error: string }>;

/** The reason that a cluster cannot accept writes. */
export interface ClusterFault {
  readonly code: 'unavailable' | 'disk-full';
  readonly reason: 'no-leader' | undefined;
  readonly message: string;
}

/**
 * Returns the reason that the cluster cannot accept writes, or undefined if it can. The leader's `faultTolerance`
 * report is authoritative. If that report is missing, the reason is derived from all servers' statuses.
 */
export function findClusterFault(
  servers: readonly Pick<ServerInfo, 'id' | 'voteStatus'>[],
  views: readonly ServerView[],
): ClusterFault | undefined {
  const responses = views.filter((view): view is StatusReply => !('error' in view));
  // Prefer the most up-to-date leader, because an isolated leader may not know that it has been replaced.
  const [leader] = responses.filter(({ role }) => role === 'leader').sort((a, b) => b.appliedIndex - a.appliedIndex);
  if (!leader?.faultTolerance)
    return findQuorumFault(servers, responses) ?? findDiskFault(servers, responses) ?? outageOf(leader ?? {});
  const outage = outageOf(leader);
  // If the quorum is lost, prefer that explanation, which is more specific.
  return outage?.code === 'unavailable' ? (findQuorumFault(servers, responses) ?? outage) : outage;
}

/** Explains a missing leader or quorum. Returns undefined if a leader and a majority of the voters respond. */
function findQuorumFault(
  servers: readonly Pick<ServerInfo, 'id' | 'voteStatus'>[],
  responses: readonly StatusReply[],
): ClusterFault | undefined {
  const voters = servers.filter((server) => server.voteStatus === 'Voter').map((server) => server.id);
  if (voters.length === 0) return noMembersFault(responses);
  const restartedNodes = findRestartedVoters(responses);
  const responsesById = new Map(responses.map((view) => [view.id, view] as const));
  const respondingVoters = voters.filter((id) => responsesById.has(id) && !restartedNodes.has(id));
  const lostVoters = voters.filter((id) => restartedNodes.has(id));
  // Waiting does not help: a node without its data never votes again under its old id. (Raft §5.2)
  if (lostVoters.length * 2 >= voters.length)
    return noLeaderFault(
      `${describeRestarted(lostVoters, restartedNodes)}; the remaining nodes are not a majority of the ${voters.length} voters, so no leader can be elected until the lost voters restart with their original data (docs/operations.md, Lost quorum)`,
    );
  if (respondingVoters.length * 2 <= voters.length) {
    const restartNote = lostVoters.length === 0 ? '' : `; ${describeRestarted(lostVoters, restartedNodes)}`;
    return noLeaderFault(
      `only ${respondingVoters.length} of ${voters.length} voters responded, which is not a majority; the cluster cannot accept writes${restartNote}`,
    );
  }
  // Require a response from the leader itself, because a follower may still report a leader that is down.
  if (!voters.some((id) => writableRoles.has(responsesById.get(id)?.role ?? '')))
    return noLeaderFault(
      `${respondingVoters.length} of ${voters.length} voters responded, but there is no leader; the cluster cannot accept writes until one is elected`,
    );
  return undefined;
}

/** Reports that too many disks are full. Returns undefined if a majority of the voters have free space. */
function findDiskFault(
  servers: readonly Pick<ServerInfo, 'id' | 'voteStatus'>[],
  responses: readonly StatusReply[],
): ClusterFault | undefined {
  const voters = servers.filter(({ voteStatus }) => voteStatus === 'Voter');
  const restartedNodes = findRestartedVoters(responses);
  const votersWithSpace = voters.filter(
    ({ id }) => !restartedNodes.has(id) && responses.some((view) => view.id === id && !view.isDiskFull),
  );
  if (votersWithSpace.length * 2 > voters.length) return undefined;
  const message = `only ${votersWithSpace.length} of ${voters.length} voters have free disk space, so the cluster rejects writes; free up space or expand the volumes`;
  return { code: 'disk-full', reason: undefined, message };
}

/** Returns the fault in a node's `faultTolerance` report, if there is one. */
function outageOf({ faultTolerance }: Pick<NodeStatus, 'faultTolerance'>): ClusterFault | undefined {
  const { outage, isOutOfSpace } = faultTolerance ?? {};
  if (outage === undefined) return undefined;
  return { code: isOutOfSpace ? 'disk-full' : 'unavailable', reason: undefined, message: escapeLine(outage) };
}

/**
 * Like `findClusterFault`, for when only one node can be queried. That node notices a lost majority after an election
 * timeout.
 */
export function faultSeenBy(view: Pick<NodeStatus, 'id' | 'leader' | 'faultTolerance'>): ClusterFault | undefined {
  if (view.leader !== undefined) return outageOf(view);
  return noLeaderFault(
    `${view.id} has no known leader and cannot accept writes; a majority of the voters must be running and able to reach each other`,
  );
}

/**
 * Finds voters that restarted without their data, which respond under the same name but with a new Raft id. Maps each
 * name to its former cluster. The expected ids come from the node with the highest applied index. Older servers do not
 * report ids, in which case the result is empty.
 */
function findRestartedVoters(responses: readonly StatusReply[]): ReadonlyMap<string, string | undefined> {
  const withMembers = responses.filter((view) => view.servers.length > 0);
  const mostRecent = withMembers.reduce<StatusReply | undefined>(
    (best, view) => (best === undefined || view.appliedIndex > best.appliedIndex ? view : best),
    undefined,
  );
  const raftIdsByName = new Map(
    mostRecent?.servers.flatMap(({ id, voteStatus, raftId }) =>
      voteStatus === 'Voter' ? [[id, raftId] as const] : [],
    ),
  );
  return new Map(
    responses
      .filter(({ id, raftId }) => raftIdsByName.get(id) !== undefined && raftIdsByName.get(id) !== raftId)
      .map(({ id }) => [id, mostRecent?.cluster]),
  );
}

function describeRestarted(names: readonly string[], restartedNodes: ReadonlyMap<string, string | undefined>): string {
  const cluster = restartedNodes.get(names[0]!);
  const clusterName = cluster === undefined ? 'the cluster' : `cluster ${cluster}`;
  return names.length === 1
    ? `${names[0]} is no longer a member of ${clusterName}: it was restarted without its data`
    : `${formatList(names)} are no longer members of ${clusterName}: they were restarted without their data`;
}

/** Explains an empty member list, which a server reports until it has joined a cluster. */
function noMembersFault(responses: readonly StatusReply[]): ClusterFault {
  if (responses.length === 0) return noLeaderFault("no server reported the cluster's members");
  const isSingle = responses.length === 1;
  return noLeaderFault(
    `${formatList(responses.map((view) => view.id))} ${isSingle ? 'has' : 'have'} not joined a cluster yet. If a node is still joining, its log shows what it is waiting for (docs/troubleshooting.md). To inspect a cluster, point --addr at one of its members. If all nodes were restarted without their data, the cluster is lost (docs/operations.md, Lost quorum)`,
  );
}

/** Formats a list, such as `a`, `a and b` or `a, b and c`. */
function formatList(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

function noLeaderFault(message: string): ClusterFault {
  return { code: 'unavailable', reason: 'no-leader', message };
}
