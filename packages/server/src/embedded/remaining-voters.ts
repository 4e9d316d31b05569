import { once } from 'node:events';
import { connect } from 'node:net';
import { parseAddress } from '@dcache/base';
import type { Server } from '../server.js';

/** Time limit for a connection to another instance, in milliseconds. */
const connectMs = 1_000;

/**
 * Whether a majority of the other voters runs. If not, a node with a disk must stay a member: without its vote, the cluster
 * could not serve, and so could not add it again. It asks each voter, because gossip notices a crash only after seconds.
 */
export async function othersHaveMajority(server: Pick<Server, 'servers' | 'rpcAddr'>): Promise<boolean> {
  const others = (): string[] =>
    server
      .servers()
      .filter(({ voteStatus, rpcAddr }) => voteStatus === 'Voter' && rpcAddr !== server.rpcAddr)
      .map(({ rpcAddr }) => rpcAddr);
  const down = new Set(await Promise.all(others().map(async (one) => ((await accepts(one)) ? undefined : one))));
  // A voter that has left meanwhile does not count.
  const remaining = others();
  return remaining.length === 0 || 2 * remaining.filter((one) => down.has(one)).length < remaining.length;
}

async function accepts(rpcAddr: string): Promise<boolean> {
  const address = parseAddress(rpcAddr);
  if (!address) return false;
  const socket = connect(address.port, address.host).on('error', () => {});
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(connectMs) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
