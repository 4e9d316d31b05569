import type { NodeStatus, ServerInfo } from '#protocol';
import type { Client } from '../client.ts';
import type { ClientError } from '../errors/errors.ts';
import { type ClusterFault, faultSeenBy, findClusterFault } from './health.ts';

/** A server's status, or the error that occurred while querying it. */
type ReportedView = (NodeStatus & { readonly version: string }) | UnresponsiveServer;
interface UnresponsiveServer {
  readonly id: string;
  readonly rpcAddr: string;
  readonly error: string;
  /** Set if the node has rejected the call because it serves only other protocols. */
  readonly isGrpcDisabled?: true;
}

/** Stands in for the name of a server that is known only by its address. */
const unknownName = '-';

/** The information that `dcache-client status` prints. */
export interface ClusterStatus {
  /** One entry per queried server: its own view of the cluster, or the error that the query returned. */
  readonly views: readonly ReportedView[];
  /** The members that were not queried, because the node does not report their addresses. */
  readonly unqueried?: readonly string[];
  /** The reason that the cluster cannot accept writes, or undefined if it can. */
  readonly fault: ClusterFault | undefined;
}

/** Collects the status of every server. A server that does not respond is listed with its error. */
export async function fetchClusterStatus(
  client: Client,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<ClusterStatus> {
  let servers: readonly Pick<ServerInfo, 'id' | 'rpcAddr' | 'voteStatus'>[] = await client.servers({ signal });
  // If the node hides the members' addresses, only that node can be queried.
  if (servers.length > 0 && servers.every(({ rpcAddr }) => rpcAddr === '')) {
    const view = await client.admin.status(undefined, { signal });
    const unqueried = servers.map(({ id }) => id).filter((id) => id !== view.id);
    return unqueried.length === 0
      ? { views: [view], fault: findClusterFault(servers, [view]) }
      : { views: [view], unqueried, fault: faultSeenBy(view) };
  }
  let seedViews: readonly ReportedView[] | undefined;
  if (servers.length === 0) {
    // The responding server has no member list, so try all of the given addresses.
    seedViews = await queryServers(
      client,
      addresses.map((rpcAddr) => ({ id: unknownName, rpcAddr })),
      signal,
    );
    if (addresses.length > 1) servers = withoutErrors(seedViews).find((view) => view.servers.length > 0)?.servers ?? [];
  }
  const views = servers.length === 0 && seedViews ? seedViews : await queryServers(client, servers, signal);
  const fault = findClusterFault(servers, views);
  // A node with gRPC disabled cannot be queried, but it may be the leader. Rely on what the other nodes report.
  const isIncomplete = views.some((view) => 'isGrpcDisabled' in view);
  const viewWithLeader = isIncomplete && withoutErrors(views).find(({ leader }) => leader !== undefined);
  return { views, fault: viewWithLeader && fault?.reason === 'no-leader' ? faultSeenBy(viewWithLeader) : fault };
}

function withoutErrors(views: readonly ReportedView[]): NodeStatus[] {
  return views.flatMap((view) => ('error' in view ? [] : view));
}

/** Requests each server's status. A response from a different node than expected counts as an error. */
function queryServers(
  client: Client,
  servers: readonly { readonly id: string; readonly rpcAddr: string }[],
  signal: AbortSignal,
): Promise<ReportedView[]> {
  return Promise.all(
    servers.map(async ({ id, rpcAddr }) => {
      try {
        const view = await client.admin.status(rpcAddr, { signal });
        return id === unknownName || view.id === id ? view : { id, rpcAddr, error: `${view.id} now has this address` };
      } catch (error) {
        const { code, message, reason } = error as ClientError;
        // A token that may not see the status must not make the cluster look unavailable.
        if (signal.aborted || code === 'forbidden') throw error;
        return { id, rpcAddr, error: message, ...(reason === 'grpc-disabled' && { isGrpcDisabled: true as const }) };
      }
    }),
  );
}
