import { createHash } from 'node:crypto';
import type { NodeStatus } from '#protocol';
import type { RespRole } from './roles.ts';

/*
 * Redis clients discover a live server through Sentinel or Redis Cluster, and every node supports both. All nodes
 * accept all commands, so any live node could be reported as the master. We report the leader, because its writes are
 * fastest.
 *
 * Example: a program knows the nodes A and B, and A dies. The client asks B for the master `cache`. B names C, the new
 * leader, or itself until there is one.
 */

/** A node's identity and client-facing address. */
export interface Endpoint {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** 40 hexadecimal digits, as in Redis. The same on every node, even after a restart. */
  readonly id: string;
  readonly isSelf: boolean;
}

export interface Topology {
  readonly status: () => Pick<NodeStatus, 'id' | 'rpcAddr' | 'leader' | 'servers'>;
  /** Whether gossip considers the named node alive. */
  readonly isAlive: (name: string) => boolean;
  /** Returns the named node's port for a role, or undefined if it has no such port. */
  readonly portOf: (name: string, role: Exclude<RespRole, 'mixed'>) => number | undefined;
}

/** Returns the live nodes that have a port for this role, master first. This node must have such a port. */
export function endpointsOf({ status, isAlive, portOf }: Topology, role: RespRole): readonly [Endpoint, ...Endpoint[]] {
  const { id: ownName, rpcAddr, leader, servers } = status();
  const liveServers = servers.filter(({ id }) => id === ownName || isAlive(id));
  const candidates = liveServers.some(({ id }) => id === ownName)
    ? liveServers
    : [{ id: ownName, rpcAddr }, ...liveServers];
  const rankOf = (name: string): number => {
    if (name === leader) return 0;
    return name === ownName ? 1 : 2;
  };
  const [first, ...rest] = candidates
    .flatMap(({ id: name, rpcAddr: address }): Endpoint[] => {
      const colonAt = address.lastIndexOf(':');
      // Remove the brackets around an IPv6 address.
      const host = address.slice(0, colonAt).replace(/^\[|\]$/g, '');
      const port = role === 'mixed' ? Number(address.slice(colonAt + 1)) : portOf(name, role);
      return port === undefined ? [] : [{ name, host, port, id: runIdOf(name), isSelf: name === ownName }];
    })
    .sort((a, b) => rankOf(a.name) - rankOf(b.name) || (a.name < b.name ? -1 : 1));
  // If the leader is down, it is not listed and this node comes first.
  return [first!, ...rest];
}

/** Returns the master and replicas for Sentinel replies. Standalone ports have no replicas: each acts as a master. */
export function sentinelEndpoints(topology: Topology, role: RespRole): readonly [Endpoint, ...Endpoint[]] {
  return role === 'sentinel' ? [endpointsOf(topology, 'standalone')[0]] : endpointsOf(topology, role);
}

/** Derives a node's `Endpoint.id` from its name. */
export function runIdOf(name: string): string {
  return createHash('sha1').update(name).digest('hex');
}
