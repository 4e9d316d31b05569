import { readFile } from 'node:fs/promises';
import { isLoopback } from '#base';

/** A socket listed in `/proc/net`: its local port, and whether it is reachable through the loopback interface. */
interface SocketEntry {
  readonly port: number;
  readonly isLocal: boolean;
}

/** The state of a listening TCP socket in `/proc/net/tcp`. */
const listenState = '0A';
/** Lower ports belong to system services. */
const firstUserPort = 1_024;

/**
 * Whether this node may have peers. A node bound to loopback can have peers only on the same machine, so this looks for
 * another local port that is open for both TCP and UDP, as a gossip port is. Returns true for any other `host`, and if
 * the socket tables cannot be read.
 */
export async function mayHaveNeighbours(host: string, ownPort: number): Promise<boolean> {
  if (!isLoopback(host)) return true;
  try {
    const [tcp, udp] = await Promise.all([readSockets('tcp'), readSockets('udp')]);
    const udpPorts = new Set(udp.map(({ port }) => port));
    return tcp.some(({ port, isLocal }) => isLocal && port >= firstUserPort && port !== ownPort && udpPorts.has(port));
  } catch {
    // Only Linux has these tables.
    return true;
  }
}

/** Reads the IPv4 and IPv6 socket tables of `tcp` or `udp`. The IPv6 table may be missing. */
async function readSockets(protocol: string): Promise<readonly SocketEntry[]> {
  const tables = await Promise.all([
    readFile(`/proc/net/${protocol}`, 'utf8'),
    readFile(`/proc/net/${protocol}6`, 'utf8').catch(() => ''),
  ]);
  return tables.flatMap((table) => parseSockets(table, protocol === 'tcp'));
}

/** Parses a socket table such as `/proc/net/tcp`. Column 2 is the local address, and column 4 is the state. */
export function parseSockets(table: string, isTcp: boolean): readonly SocketEntry[] {
  return table
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter((columns) => columns.length > 3 && (!isTcp || columns[3] === listenState))
    .map((columns) => {
      const [address = '', port = ''] = columns[1]!.split(':');
      // Match the wildcard address, 127.x.x.x and ::1. The table prints addresses as little-endian 32-bit words.
      const isLocal = /^0+$/.test(address) || address.endsWith('7F') || address.endsWith('01000000');
      return { port: Number.parseInt(port, 16), isLocal };
    });
}
