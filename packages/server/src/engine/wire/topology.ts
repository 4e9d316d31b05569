import type { Address } from '@dcache/base';
import { hostInSlots } from '@dcache/protocol/commands';
import { slotCount } from '@dcache/redis';
import type { EngineNode } from './node.js';
import { EngineError, type EngineReply } from './reply.js';

/** Describes which engine servers accept writes, and for which keys. */
export interface Topology {
  readonly isCluster: boolean;
  /** Sorted by first slot, so that all dcache nodes agree on the order. */
  readonly primaries: readonly Primary[];
  /** The primary of each slot. Empty if the engine is not a cluster. */
  readonly owners: readonly (EngineNode | undefined)[];
  /** Other servers that can become a primary. */
  readonly replicas: readonly Address[];
  /** If servers disagree about the topology, the view with the highest rank wins. */
  readonly rank: number;
}

export interface Primary {
  readonly node: EngineNode;
  /** The first hash slot that the server owns, or 0 if the engine is not a cluster. */
  readonly firstSlot: number;
}

/** The weight of a rank's main criterion. It exceeds the tiebreaker, which is a replication offset or an epoch. */
const majorRankWeight = 2 ** 50;
/** Sentinels and replicas only point to a primary, so their views rank below any primary's own view. */
const sentinelRank = -0.5;
const replicaRank = -1;

/** Returns the node for an address, creating it if necessary. */
type NodeAt = (address: Address) => EngineNode;

/** Returns one server's view of the topology. Rejects if the server cannot be queried. */
export async function fetchTopology(node: EngineNode, nodeAt: NodeAt): Promise<Topology> {
  // Unlike INFO and ROLE, HELLO needs no permissions.
  const hello = await query(node, 'HELLO', '2');
  const mode = textFieldOf(hello, 'mode');
  if (mode === 'cluster') return fetchClusterTopology(node, nodeAt);
  if (mode === 'sentinel') return fetchSentinelTopology(node);
  // After the role's name, a replica reports its primary's host and port. A primary reports its offset and replicas.
  const [, ...roleDetails] = (await query(node, 'ROLE').catch(() => [])) as readonly EngineReply[];
  if (textFieldOf(hello, 'role') !== 'master') {
    // Add this replica's primary as a candidate, because `--engine` may not list it.
    const replicas = roleDetails.length > 0 ? [{ host: textOf(roleDetails[0]), port: Number(roleDetails[1]) }] : [];
    return { isCluster: false, primaries: [], owners: [], replicas, rank: replicaRank };
  }
  const [offset = 0, replicaDetails = []] = roleDetails;
  const replicas = (replicaDetails as readonly (readonly EngineReply[])[]).map(([host, port]) => ({
    host: textOf(host),
    port: Number(textOf(port)),
  }));
  // Prefer the primary with the most replicas, then the highest replication offset.
  const rank = replicas.length * majorRankWeight + Number(offset);
  return { isCluster: false, primaries: [{ node, firstSlot: 0 }], owners: [], replicas, rank };
}

/** Parses a RESP2 map, which is a flat list of names and values. */
export function fieldsOf(reply: EngineReply): ReadonlyMap<string, EngineReply> {
  const list = reply as readonly EngineReply[];
  return new Map(list.flatMap((name, at) => (at % 2 === 0 ? [[textOf(name), list[at + 1]!] as const] : [])));
}

/** Returns a text field from a map reply, such as HELLO's. */
export function textFieldOf(reply: EngineReply, name: string): string {
  return textOf(fieldsOf(reply).get(name));
}

/**
 * Gets the primary's address from a Sentinel, to query it next. This view ranks above a replica's and below a
 * primary's, whose rank is 0 if the user may not call ROLE.
 */
async function fetchSentinelTopology(node: EngineNode): Promise<Topology> {
  const masters = (await query(node, 'SENTINEL', 'MASTERS')) as readonly EngineReply[];
  if (masters.length !== 1)
    throw new Error(
      `the Sentinel ${node.name} monitors ${masters.length} primaries; set --engine to the address of the primary to use`,
    );
  const address = { host: textFieldOf(masters[0]!, 'ip'), port: Number(textFieldOf(masters[0]!, 'port')) };
  return { isCluster: false, primaries: [], owners: [], replicas: [address], rank: sentinelRank };
}

async function fetchClusterTopology(node: EngineNode, nodeAt: NodeAt): Promise<Topology> {
  const [ranges, info] = await Promise.all([query(node, 'CLUSTER', 'SLOTS'), query(node, 'CLUSTER', 'INFO')]);
  const owners = new Array<EngineNode | undefined>(slotCount).fill(undefined);
  const firstSlots = new Map<EngineNode, number>();
  const replicas: Address[] = [];
  const addressOf = (server: EngineReply | undefined): Address => {
    const fields = server as readonly EngineReply[];
    return resolveReportedAddress(hostInSlots(fields) ?? '', Number(fields[1]), node);
  };
  for (const [first, last, primary, ...replicaServers] of ranges as readonly (readonly EngineReply[])[]) {
    const owner = nodeAt(addressOf(primary));
    owners.fill(owner, Number(first), Number(last) + 1);
    firstSlots.set(owner, Math.min(Number(first), firstSlots.get(owner) ?? slotCount));
    replicas.push(...replicaServers.map(addressOf));
  }
  const primaries = [...firstSlots].map(([primary, firstSlot]) => ({ node: primary, firstSlot }));
  const epoch = Number(/^cluster_current_epoch:(\d+)/m.exec(textOf(info))?.[1] ?? 0);
  // Prefer a healthy cluster state, then the latest epoch.
  const rank = /^cluster_state:ok/m.test(textOf(info)) ? majorRankWeight + epoch : epoch;
  return { isCluster: true, primaries: primaries.sort((a, b) => a.firstSlot - b.firstSlot), owners, replicas, rank };
}

async function query(node: EngineNode, ...args: readonly string[]): Promise<EngineReply> {
  const [reply] = await node.data.send([args]);
  if (reply instanceof EngineError) throw reply;
  return reply!;
}

/** Resolves an address reported by `from`. An empty or unknown host means that server's own host. */
export function resolveReportedAddress(host: string, port: number, from: EngineNode): Address {
  return { host: host === '' || host === '?' ? from.address.host : host, port };
}

export function textOf(reply: EngineReply | undefined): string {
  return reply instanceof Uint8Array
    ? Buffer.from(reply.buffer, reply.byteOffset, reply.length).toString()
    : String(reply ?? '');
}
