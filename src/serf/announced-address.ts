import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';

type Family = 'IPv4' | 'IPv6';

/** Names of the bridge interfaces that container runtimes and hypervisors create. */
const bridgeNamePattern = /^(docker|br-|virbr|lx[cd]br|podman|cni|bridge\d|vmnet|vboxnet)/;

const isLinkLocalIpv4 = (address: string): boolean => address.startsWith('169.254.');

export interface InterfaceAddress {
  /** The name of the network interface. */
  readonly name?: string;
  readonly address: string;
  readonly family: Family;
  /** The metric of the interface's default route, or undefined if it has none. */
  readonly routeMetric: number | undefined;
}

/**
 * Chooses the address that a node initially announces if it listens on all interfaces. Undefined if the machine has
 * only a loopback interface. Set `preferredFamily` if the socket accepts only one address family.
 *
 * A link-local address is the last resort, because platforms use it for their metadata and do not route it. Among the
 * others, the default route distinguishes the real network from bridges and tunnels.
 */
export function announcedAddress(
  preferredFamily?: Family,
  addresses: readonly InterfaceAddress[] = readInterfaceAddresses(),
): string | undefined {
  // Sort keys, most significant first. The lower value, or false, wins.
  const sortKeys: ((candidate: InterfaceAddress) => number | boolean)[] = [
    ({ address }) => isLinkLocalIpv4(address),
    ({ family }) => preferredFamily !== undefined && family !== preferredFamily,
    ({ routeMetric }) => routeMetric === undefined,
    ({ family }) => family === 'IPv6',
    ({ routeMetric }) => routeMetric ?? 0,
  ];
  // A link-local IPv6 address needs a zone, which gossip cannot carry.
  const candidates = addresses.filter(({ address }) => !/^fe[89ab].:/i.test(address));
  // The first key that differs decides the order.
  const compare = (a: InterfaceAddress, b: InterfaceAddress): number =>
    sortKeys.map((sortKey) => Number(sortKey(a)) - Number(sortKey(b))).find(Boolean) ?? 0;
  return candidates.sort(compare)[0]?.address;
}

/**
 * The addresses that may replace the announced one, when a connection to another host has used them. The default route
 * is only a guess: in Docker Swarm, it leads to a bridge on which containers cannot reach each other.
 *
 * Three kinds of address are excluded. A second address of the same interface and family may be a floating IP. A public
 * IPv6 address may be temporary. A host's bridge is reachable only by local containers and virtual machines, which can
 * also reach its other addresses.
 */
export function otherAddresses(
  currentAddress: string,
  addresses: readonly InterfaceAddress[] = readInterfaceAddresses(),
): string[] {
  const announcedInterface = addresses.find(({ address }) => address === currentAddress);
  // Accept IPv4 addresses unless they are link-local, and only unique local IPv6 addresses (fc00::/7).
  const isStable = ({ address, family }: InterfaceAddress): boolean =>
    family === 'IPv4' ? !isLinkLocalIpv4(address) : /^f[cd]..:/i.test(address);
  return addresses
    .filter(({ name = '' }) => !bridgeNamePattern.test(name))
    .filter(
      (candidate) =>
        isStable(candidate) &&
        (candidate.name !== announcedInterface?.name || candidate.family !== announcedInterface?.family),
    )
    .map(({ address }) => address);
}

function readInterfaceAddresses(): InterfaceAddress[] {
  const routes = { IPv4: defaultRoutes(readRouteTable('route')), IPv6: defaultRoutes(readRouteTable('ipv6_route')) };
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses
      .filter(({ internal }) => !internal)
      .map(({ address, family }) => ({ name, address, family, routeMetric: routes[family].get(name) })),
  );
}

/** The metric of each interface with a default route, from `/proc/net/route` or `/proc/net/ipv6_route`. */
export function defaultRoutes(table: string): Map<string, number> {
  const metrics = new Map<string, number>();
  for (const line of table.split('\n')) {
    const columns = line.trim().split(/\s+/);
    // A default route has an all-zero destination and a zero prefix length (IPv6) or mask (IPv4).
    // IPv6 columns: 5 metric (hexadecimal), 9 interface. IPv4 columns: 0 interface, 1 destination, 6 metric, 7 mask.
    if (/^0{32} 00 /.test(line)) metrics.set(columns[9]!, Number.parseInt(columns[5]!, 16));
    else if (columns[1] === '00000000' && columns[7] === '00000000') metrics.set(columns[0]!, Number(columns[6]));
  }
  return metrics;
}

function readRouteTable(name: string): string {
  try {
    return readFileSync(`/proc/net/${name}`, 'utf8');
  } catch {
    // Only Linux has these tables. Elsewhere, the order of the interfaces decides.
    return '';
  }
}
