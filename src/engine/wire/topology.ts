import type { Address } from '#base';
import { hostInSlots } from '#protocol/commands';
import { slotCount } from '#redis';
import type { EngineNode } from './node.ts';
import { EngineError, EngineLostError, type EngineReply } from './reply.ts';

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
  /** The node IDs of a cluster's servers. */
  readonly memberIds?: ReadonlySet<string>;
  /** In a Sentinel's view, the server that it names as the primary. */
  readonly elected?: EngineNode;
}

export interface Primary {
  readonly node: EngineNode;
  /** The first hash slot that the server owns, or 0 if the engine is not a cluster. */
  readonly firstSlot: number;
  /** The number of slots that the server owns, or 0 if the engine is not a cluster. */
  readonly slots: number;
}

export const noTopology: Topology = { isCluster: false, primaries: [], owners: [], replicas: [], rank: 0 };

/** The weight of a rank's main criterion. It exceeds the tiebreaker, which is a replication offset or an epoch. */
const majorRankWeight = 2 ** 50;
/** A replica only points to a primary, so its view ranks below any primary's own view. */
const replicaRank = -1;

/** Returns the node for an address, creating it if necessary. */
type NodeAt = (address: Address) => EngineNode;

/** Returns one server's view of the topology. Rejects if the server cannot be queried. */
export async function fetchTopology(node: EngineNode, nodeAt: NodeAt): Promise<Topology> {
  // Unlike INFO and ROLE, HELLO needs no permissions.
  const hello = await query(node, 'HELLO', '2');
  const mode = textFieldOf(hello, 'mode');
  if (mode === 'cluster') return fetchClusterTopology(node, nodeAt);
  node.isSentinel = mode === 'sentinel';
  if (node.isSentinel) return fetchSentinelTopology(node, nodeAt);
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
  return { isCluster: false, primaries: [{ node, firstSlot: 0, slots: 0 }], owners: [], replicas, rank };
}

/** Combines the views of several servers. They can disagree during a failover, or when an old primary returns. */
export function chooseTopology(views: ReadonlyMap<EngineNode, Topology>): Topology {
  const ranked = [...views.values()].sort((a, b) => b.rank - a.rank);
  // Sentinel decides, because an isolated primary still reports that it is the primary.
  const sentinelView = ranked.find(({ elected }) => elected);
  if (sentinelView) {
    const electedView = views.get(sentinelView.elected!);
    return electedView?.primaries.length ? electedView : sentinelView;
  }
  const best = ranked[0]!;
  if (!best.isCluster) return best;
  // A primary knows before the other servers that it has given a slot away.
  const owners = best.owners.map((owner, slot) => (owner && views.get(owner)?.owners[slot]) ?? owner);
  return { ...best, owners, primaries: primariesOf(owners) };
}

function primariesOf(owners: Topology['owners']): readonly Primary[] {
  const primaries = new Map<EngineNode, { node: EngineNode; firstSlot: number; slots: number }>();
  for (let firstSlot = 0, end = 0; firstSlot < owners.length; firstSlot = end) {
    const node = owners[firstSlot];
    while (end < owners.length && owners[end] === node) end++;
    if (!node) continue;
    if (!primaries.has(node)) primaries.set(node, { node, firstSlot, slots: 0 });
    primaries.get(node)!.slots += end - firstSlot;
  }
  return [...primaries.values()];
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

/** Gets the primary's address from a Sentinel, to query it next. The Sentinel with the latest epoch ranks highest. */
async function fetchSentinelTopology(node: EngineNode, nodeAt: NodeAt): Promise<Topology> {
  const masters = (await query(node, 'SENTINEL', 'MASTERS')) as readonly EngineReply[];
  if (masters.length !== 1)
    throw new Error(
      `the Sentinel ${node.name} monitors ${masters.length} primaries; set --engine to the address of the primary to use`,
    );
  // Unlike the list, this command returns the new primary while the failover is still reconfiguring other replicas.
  const reply = await query(node, 'SENTINEL', 'GET-MASTER-ADDR-BY-NAME', textFieldOf(masters[0]!, 'name'));
  const [host, port] = reply as readonly EngineReply[];
  const address = { host: textOf(host), port: Number(textOf(port)) };
  const rank = Number(textFieldOf(masters[0]!, 'config-epoch'));
  return { ...noTopology, replicas: [address], rank, elected: nodeAt(address) };
}

async function fetchClusterTopology(node: EngineNode, nodeAt: NodeAt): Promise<Topology> {
  const [ranges, info] = await Promise.all([query(node, 'CLUSTER', 'SLOTS'), query(node, 'CLUSTER', 'INFO')]);
  const owners = new Array<EngineNode | undefined>(slotCount).fill(undefined);
  const replicas: Address[] = [];
  const memberIds = new Set<string>();
  const addressOf = (server: EngineReply | undefined): Address => {
    const fields = server as readonly EngineReply[];
    if (fields[2]) memberIds.add(textOf(fields[2]));
    return resolveReportedAddress(hostInSlots(fields) ?? '', Number(fields[1]), node);
  };
  for (const [first, last, primary, ...replicaServers] of ranges as readonly (readonly EngineReply[])[]) {
    owners.fill(nodeAt(addressOf(primary)), Number(first), Number(last) + 1);
    replicas.push(...replicaServers.map(addressOf));
  }
  const epoch = Number(/^cluster_current_epoch:(\d+)/m.exec(textOf(info))?.[1] ?? 0);
  // Prefer a healthy cluster state, then the latest epoch.
  const rank = /^cluster_state:ok/m.test(textOf(info)) ? majorRankWeight + epoch : epoch;
  return { isCluster: true, primaries: primariesOf(owners), owners, replicas, rank, memberIds };
}

/**
 * Whether `node` lists an address as a member of its cluster. Unlike CLUSTER SLOTS, this includes a new server that is
 * importing its first slot. Rejects with an `EngineLostError` if the list is unavailable.
 */
export async function isClusterMember({ host, port }: Address, node: EngineNode): Promise<boolean> {
  const queries = [query(node, 'CLUSTER', 'NODES'), query(node, 'CLUSTER', 'SLOTS')];
  const [members, ranges] = await Promise.all(queries).catch((error: Error) => {
    // The redirected request has not run, so this failure must not make its outcome unknown.
    throw new EngineLostError(`cannot check a redirection against the cluster: ${error.message}`, /* wasSent */ false);
  });
  // If a cluster announces no endpoints, all of its servers are reached through the same host.
  const isSharedHost =
    host === node.address.host &&
    (ranges as readonly (readonly EngineReply[])[]).some(
      ([, , primary]) => !hostInSlots(primary as readonly EngineReply[]),
    );
  // Each line starts with `<id> <ip>:<port>@<bus port>[,<hostname>[,<field>...]] <flags>`.
  return [...textOf(members).matchAll(/^\S+ (\S*):(\d+)@\d+(?:,([^,\s]*)\S*)? (\S+)/gm)].some(
    ([, ip, memberPort, hostname, flags]) =>
      Number(memberPort) === port &&
      (isSharedHost || host === ip || host === hostname) &&
      !flags!.includes('handshake'),
  );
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
