import { isIP } from 'node:net';
import { formatAddress } from '#base';
import { hostInSlots, ServerError, type ServerReply } from '#protocol';
import { ClientError } from '../errors/errors.ts';
import { splitAddress } from '../options/address.ts';
import { ConnectionLostError, listOf, textOf } from './wire.ts';

/*
 * Finds the primaries of a Redis Cluster. Primaries without slots are included, because they can hold the keys of a
 * slot that is migrating to them.
 */

interface Member {
  readonly id: string;
  readonly flags: readonly string[];
  readonly host: string;
  readonly port: string;
  readonly hostname: string;
  /** The node's slot ranges, and any migrating slots such as `[5->-id]`. */
  readonly slots: readonly string[];
}

/**
 * Returns the address of a server listed in a `CLUSTER SLOTS` reply. `reporterAddress` is the server that sent the
 * reply.
 */
export function addressInSlots(server: readonly ServerReply[], reporterAddress: string): string {
  const host = hostInSlots(server);
  if (host === undefined)
    throw new ClientError(
      'unsupported',
      `${reporterAddress} does not know the host of one of its primaries; set cluster-announce-hostname on all servers`,
    );
  return addressOf(host, textOf(server[1]), reporterAddress);
}

/**
 * Formats an address that the server at `reporterAddress` has reported. If the host is empty or unknown (`?`), uses the
 * reporter's host. A wrong guess is harmless, because a server that does not own the key redirects again.
 */
export function addressOf(host: string, port: string, reporterAddress: string): string {
  return formatAddress(host === '' || host === '?' ? splitAddress(reporterAddress).host : host, Number(port));
}

/**
 * Returns the addresses of all primaries, given the `CLUSTER SLOTS` and `CLUSTER NODES` replies from server
 * `reporterAddress`.
 */
export function parsePrimaries(slots: ServerReply, nodes: ServerReply, reporterAddress: string): string[] {
  // A slot range lists its first slot, its last slot, its primary, and then its replicas.
  const owners = listOf(slots).map((range) => listOf(listOf(range)[2]));
  if (owners.length === 0) throw new ConnectionLostError(`${reporterAddress} reports no slots for its cluster`);
  const usesHostnames = isIP(textOf(owners[0]![0])) === 0;
  // `CLUSTER SLOTS` omits primaries that own no slots. An entry in brackets is a migration, not an owned slot.
  const primariesWithoutSlots = parseClusterNodes(nodes).filter(
    (member) => isReachablePrimary(member) && member.slots.every((slot) => slot[0] === '['),
  );
  const addresses = [
    ...owners.map((server) => addressInSlots(server, reporterAddress)),
    ...primariesWithoutSlots.map(({ host, port, hostname }) =>
      addressOf((usesHostnames && hostname) || host, port, reporterAddress),
    ),
  ];
  return [...new Set(addresses)].sort();
}

/** Returns a warning if keys in a primary's slots may be on an unreadable node. `info` is its `CLUSTER INFO` reply. */
export function describeUnreadKeys(
  address: string,
  nodes: ServerReply,
  slots: ServerReply,
  info: ServerReply,
): string | undefined {
  if (nodes instanceof ServerError) {
    // If `CLUSTER SLOTS` lists every known node, identified by host and port, then no node can have been missed.
    const listedServers = new Set(
      listOf(slots).flatMap((range) =>
        listOf(range)
          .slice(2)
          .map((server) => listOf(server).slice(0, 2).map(textOf).join()),
      ),
    );
    const knownNodeCount = Number(/cluster_known_nodes:(\d+)/.exec(textOf(info))?.[1]);
    if (knownNodeCount <= listedServers.size) return undefined;
    return 'the source rejected CLUSTER NODES, so nodes without slots were not read; such nodes can hold keys during a slot migration';
  }
  const members = parseClusterNodes(nodes);
  const ownSlots = members.find(({ flags }) => flags.includes('myself'))?.slots ?? [];
  for (const text of ownSlots) {
    // Matches `[slot->-id]` for an outgoing migration, and `[slot-<-id]` for an incoming one.
    const [, slot, id] = /^\[(\d+)-[<>]-(\w+)\]$/.exec(text) ?? [];
    if (id && !members.some((member) => member.id === id && isReachablePrimary(member)))
      return `slot ${slot} is migrating between ${address} and node ${id}, but that node is not a reachable primary; run redis-cli --cluster fix to repair the cluster`;
  }
  return undefined;
}

function isReachablePrimary({ flags }: Member): boolean {
  return flags.includes('master') && !flags.some((flag) => ['fail', 'noaddr', 'handshake'].includes(flag));
}

/** Parses `CLUSTER NODES`. A line is `id host:port@bus-port,hostname flags primary ping pong epoch link slot ...`. */
function parseClusterNodes(nodes: ServerReply): Member[] {
  if (nodes instanceof ServerError) return [];
  return Array.from(
    textOf(nodes).matchAll(/^(\w+) (\S*?):(\d+)(?:@\d+(?:,([^,\s]*)\S*)?)? (\S+)(?: \S+){5}(.*)$/gm),
    (match) => ({
      id: match[1]!,
      host: match[2]!,
      port: match[3]!,
      hostname: match[4] ?? '',
      flags: match[5]!.split(','),
      slots: match[6]!.split(' ').filter(Boolean),
    }),
  );
}
