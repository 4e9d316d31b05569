import { createHash } from 'node:crypto';
import type { NodeStatus } from '@dcache/protocol';

/*
 * Redis clients find a living server by Sentinel or by Redis Cluster. Every node answers both kinds of questions itself.
 * Each node takes every command, so any living one can be called the master. The leader is named, because it writes
 * fastest.
 *
 * Example: a program knows the nodes A and B, and A dies. The client asks B for the master `cache`. B names C, the new
 * leader, or itself until there is one.
 */

/** A node as clients reach it. */
export interface Place {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** 40 hexadecimal digits, as in Redis. The same on every node, also after a restart. */
  readonly id: string;
  readonly isSelf: boolean;
}

export interface Topology {
  readonly status: () => Pick<NodeStatus, 'id' | 'rpcAddr' | 'leader' | 'servers'>;
  /** Whether the node with this name answers, according to gossip. */
  readonly isAlive: (name: string) => boolean;
}

/** The nodes that answer, the master first. */
export function places({ status, isAlive }: Topology): readonly [Place, ...Place[]] {
  const { id: self, rpcAddr, leader, servers } = status();
  const known = servers.filter(({ id }) => id === self || isAlive(id));
  const all = known.some(({ id }) => id === self) ? known : [{ id: self, rpcAddr }, ...known];
  const rankOf = (name: string): number => (name === leader ? 0 : name === self ? 1 : 2);
  const [first, ...rest] = all
    .map((server) => placeOf(server, self))
    .sort((a, b) => rankOf(a.name) - rankOf(b.name) || (a.name < b.name ? -1 : 1));
  // A leader that does not answer is not among them, so this node comes first.
  return [first!, ...rest];
}

function placeOf({ id: name, rpcAddr }: { readonly id: string; readonly rpcAddr: string }, self: string): Place {
  const colon = rpcAddr.lastIndexOf(':');
  const host = rpcAddr.slice(0, colon).replace(/^\[|\]$/g, '');
  const id = createHash('sha1').update(name).digest('hex');
  return { name, host, port: Number(rpcAddr.slice(colon + 1)), id, isSelf: name === self };
}
