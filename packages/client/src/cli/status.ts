import type { NodeStatus, ServerInfo } from '@dcache/protocol';
import type { Client } from '../client.js';
import { type ClusterFault, faultOf } from './health.js';

/** The status of a server, or why there is none. */
type ToldView = (NodeStatus & { readonly version: string }) | Unanswered;
interface Unanswered {
  readonly id: string;
  readonly rpcAddr: string;
  readonly error: string;
}

/** The output of `dcache-client status`. */
export interface ClusterStatus {
  readonly views: readonly ToldView[];
  /** Why the cluster accepts no writes. Undefined if it does. */
  readonly fault: ClusterFault | undefined;
}

/** Collects the status of every server. Servers without a response are listed separately. */
export async function statusOf(
  client: Client,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<ClusterStatus> {
  let servers: readonly Pick<ServerInfo, 'id' | 'rpcAddr' | 'voteStatus'>[] = await client.servers({ signal });
  let asked: readonly ToldView[] | undefined;
  if (servers.length === 0) {
    // The server that answered knows no members. Another of the given addresses may know them.
    asked = await viewsOf(
      client,
      addresses.map((rpcAddr) => ({ id: '-', rpcAddr })),
      signal,
    );
    servers = asked.flatMap((view) => ('error' in view ? [] : [view.servers])).find((told) => told.length > 0) ?? [];
  }
  const views = servers.length === 0 && asked ? asked : await viewsOf(client, servers, signal);
  return { views, fault: faultOf(servers, views) };
}

function viewsOf(
  client: Client,
  servers: readonly { readonly id: string; readonly rpcAddr: string }[],
  signal: AbortSignal,
): Promise<ToldView[]> {
  return Promise.all(
    servers.map(async ({ id, rpcAddr }) => {
      try {
        return await client.admin.status(rpcAddr, { signal });
      } catch (error) {
        if (signal.aborted) throw error;
        return { id, rpcAddr, error: (error as Error).message };
      }
    }),
  );
}
