import { isIP } from 'node:net';
import { parseRedirection, type RequestArguments, ServerError, type ServerReply, slotCount, slotOf } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import { splitAddress } from '../../options/address.ts';
import { addressInSlots, addressOf, parsePrimaries } from '../../redis/source-cluster.ts';
import { type Access, ConnectionLostError, type Info, listOf, parseInfo, textOf, Wire } from '../../redis/wire.ts';

const maxRedirections = 5;
/** Stands for an inserted `ASKING` command in a list of pipeline positions. */
const askingPosition = -1;

interface Connection {
  readonly wire: Wire;
  /** The currently selected database. */
  database: number;
  /** The `CLIENT KILL` filter that matches only this connection. */
  readonly killFilter: readonly string[] | undefined;
  /** Whether a pipeline on this connection is still awaiting replies. It stays true if the connection fails. */
  isBusy: boolean;
}

/** The commands for one key, as positions in a pipeline, and the server to which they will be sent. */
interface Route {
  readonly positions: number[];
  readonly address: string;
  /** Whether each command must be preceded by `ASKING`, as an ASK redirect requires. */
  readonly needsAsking: boolean;
}

/**
 * Connects to an export's target, which is either a single endpoint or the primaries of a Redis Cluster, and routes
 * each command to the shard that owns its key. Methods reject with a `ConnectionLostError` if a connection fails. Calls
 * must not overlap.
 */
export class Shards {
  /** The address that the user specified. */
  readonly #seed: string;
  readonly #access: Access;
  readonly #connections = new Map<string, Connection>();
  /** The address for each slot. Empty unless the target is in cluster mode. */
  #slotOwners: string[] = [];
  primaries: readonly string[] = [];

  constructor(seed: string, access: Access) {
    this.#seed = seed;
    this.#access = access;
  }

  /**
   * Discovers the primaries from the first known server that responds, after passing that server's `INFO` to `check`.
   */
  async discover(check?: (info: Info) => void): Promise<void> {
    const knownAddresses = [...new Set([this.#seed, ...this.primaries])];
    for (const address of knownAddresses)
      try {
        const wire = await this.wireTo(address);
        const info = parseInfo(await wire.call('INFO'));
        check?.(info);
        return await this.#updateTopology(wire, info);
      } catch (error) {
        if (!(error instanceof ConnectionLostError) || address === knownAddresses.at(-1)) throw error;
      }
  }

  ownerOf(key: Uint8Array): string {
    return this.#slotOwners[slotOf(key)] ?? this.#seed;
  }

  async wireTo(address: string): Promise<Wire> {
    return (await this.#connect(address)).wire;
  }

  /** Sends a pipeline to one server. Error replies are returned rather than thrown. */
  async send(address: string, database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    const connection = await this.#connect(address);
    // Send SELECT separately. If it failed in a pipeline, the commands would change the wrong database.
    if (connection.database !== database) {
      const [reply] = await connection.wire.send([['SELECT', String(database)]]);
      if (reply instanceof ServerError)
        throw new ClientError(
          'unsupported',
          `${address} rejected SELECT ${database}: ${reply.message}; on the source, move these keys to database 0 with MOVE or SWAPDB`,
        );
    }
    connection.database = database;
    connection.isBusy = true;
    const replies = await connection.wire.send(commands);
    connection.isBusy = false;
    return replies;
  }

  /**
   * Sends single-key commands to the shards that own their keys. After a redirect, all commands for that key are
   * resent, to preserve their order.
   */
  async route(database: number, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    const byKey = new Map<string, Route>();
    for (const [position, args] of commands.entries()) {
      const hasSubcommand = args[0] === 'XGROUP' || args[0] === 'XINFO';
      const key = args[hasSubcommand ? 2 : 1] as Uint8Array;
      const name = textOf(key);
      if (!byKey.has(name)) byKey.set(name, { positions: [], address: this.ownerOf(key), needsAsking: false });
      byKey.get(name)!.positions.push(position);
    }
    const replies = new Array<ServerReply>(commands.length);
    let routes = [...byKey.values()];
    for (let round = 0; routes.length > 0; round++) {
      if (round > maxRedirections) throw new ConnectionLostError("the target's servers disagree about slot ownership");
      for (const address of new Set(routes.map((route) => route.address))) {
        const positions = routes
          .filter((route) => route.address === address)
          .flatMap((route) =>
            route.needsAsking ? route.positions.flatMap((at) => [askingPosition, at]) : route.positions,
          );
        const shardReplies = await this.send(
          address,
          database,
          positions.map((at) => commands[at] ?? ['ASKING']),
        );
        for (const [index, at] of positions.entries()) if (at !== askingPosition) replies[at] = shardReplies[index]!;
      }
      routes = routes.flatMap((route) => this.#applyRedirect(route, replies) ?? []);
    }
    return replies;
  }

  close(): void {
    for (const { wire } of this.#connections.values()) wire.close();
  }

  /** Returns a key's new route if one of its replies is a redirect. For MOVED, also updates the slot's owner. */
  #applyRedirect({ positions, address: from }: Route, replies: readonly ServerReply[]): Route | undefined {
    for (const at of positions) {
      const reply = replies[at];
      const redirection = reply instanceof ServerError && parseRedirection(reply.message);
      if (!redirection) continue;
      if (this.#slotOwners.length === 0)
        throw new ClientError(
          'unsupported',
          `${from} is one of several shards, but did not list the others; allow CLUSTER SLOTS for this user`,
        );
      const { kind, slot, host, port } = redirection;
      const address = addressOf(host, `${port}`, from);
      if (kind === 'MOVED') this.#slotOwners[slot] = address;
      return { positions, address, needsAsking: kind === 'ASK' };
    }
    return undefined;
  }

  /** Sets `primaries` and the slot owners from the server's view of its cluster. */
  async #updateTopology(wire: Wire, info: Info): Promise<void> {
    const { address } = wire;
    const subcommands = isInClusterMode(info) ? ['SLOTS', 'NODES'] : [];
    const [slots, nodes] = await wire.send(subcommands.map((name) => ['CLUSTER', name]));
    // A proxy can report cluster mode and still accept all keys.
    if (!Array.isArray(slots)) {
      this.primaries = [this.#seed];
      return;
    }
    const owners = new Array<string>(slotCount).fill('');
    for (const [first, last, primary] of slots.map(listOf))
      owners.fill(addressInSlots(listOf(primary), address), Number(first), Number(last) + 1);
    if (owners.includes(''))
      throw new ConnectionLostError(`no server in the cluster at ${address} owns slot ${owners.indexOf('')}`);
    const primaries = parsePrimaries(slots, nodes!, address);
    // If there is only one primary, keep the current address. The announced address may be unreachable via a tunnel.
    const isOnlyPrimary = primaries.length === 1 && info.get('role') !== 'slave';
    this.#slotOwners = isOnlyPrimary ? owners.fill(address) : owners;
    this.primaries = isOnlyPrimary ? [address] : primaries;
  }

  /** Returns the connection to a server, opening a new one if there is none or it has failed. */
  async #connect(address: string): Promise<Connection> {
    const previous = this.#connections.get(address);
    if (previous && !previous.wire.failure) return previous;
    const wire = await Wire.open(address, this.#accessTo(address));
    try {
      // Kill the previous connection, so that its unfinished pipeline cannot overwrite later writes.
      if (previous?.isBusy && previous.killFilter) await wire.send([['CLIENT', 'KILL', ...previous.killFilter]]);
      const [clientInfo] = await wire.send([['CLIENT', 'INFO']]);
      const [, id, clientAddress] = /^id=(\d+) addr=(\S+)/.exec(textOf(clientInfo)) ?? [];
      const connection = {
        wire,
        database: 0,
        killFilter: id ? ['ID', id, 'ADDR', clientAddress!] : undefined,
        isBusy: false,
      };
      this.#connections.set(address, connection);
      return connection;
    } catch (error) {
      wire.close();
      throw error;
    }
  }

  /**
   * Returns the connection settings for a shard. TLS expects the seed's host name, because managed clusters announce IP
   * addresses that are not in their certificate.
   */
  #accessTo(address: string): Access {
    const { tls } = this.#access;
    const { host } = splitAddress(this.#seed);
    if (!tls || tls.serverName || isIP(host) || !isIP(splitAddress(address).host)) return this.#access;
    return { ...this.#access, tls: { ...tls, serverName: host } };
  }
}

export function isInClusterMode(info: Info): boolean {
  return info.get('cluster_enabled') === '1' || (info.get('redis_mode') ?? info.get('server_mode')) === 'cluster';
}
