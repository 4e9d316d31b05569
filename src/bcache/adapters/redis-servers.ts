// Finds the server to which the bus connects, for each kind of client that an application can have.
//
// The bus always uses plain connections to one server. A cluster client would spread its messages over the nodes, and
// so reorder them. Redis Cluster forwards each message to its other nodes.

import { type Client, closeClient, type RedisBusClient } from './redis-client.ts';

export interface Server {
  /** A client for this server, and the options to replace in its duplicates. */
  readonly client: Client;
  readonly overrides: object;
  /** Whether the application's client may have changed to another server since this one was located. */
  readonly mayHaveMoved: () => boolean;
  /** Whether the messages that are published here reach all instances even if the server is a replica. */
  readonly isClusterNode: boolean;
}

/**
 * Returns the server to try after `failures` consecutive failures. Each failure changes the choice, so that one silent
 * machine cannot block all attempts. `signal` closes any connection that the search has opened.
 */
export type Locate = (failures: number, signal: AbortSignal) => Promise<Server>;

interface Address {
  readonly host?: string;
  readonly port?: number;
}

interface IoredisSentinel {
  readonly options?: { readonly sentinels?: readonly Address[] | null; readonly sentinelCommandTimeout?: number };
  /** Also lists the Sentinels that the client has discovered. */
  readonly connector?: { readonly sentinelIterator?: { readonly sentinels?: readonly Address[] } };
}

interface NodeRedisSentinel {
  readonly isOpen: boolean;
  getMasterNode(): Address | undefined;
  /** The only way to obtain the primary's client, whose options include the credentials. */
  _execute<T>(isReadonly: boolean, run: (primary: Client) => T): Promise<T>;
}

interface ClusterNode {
  readonly client?: Client;
}

/** A cluster client. ioredis has `nodes`, and node-redis has `masters` and `nodeClient`. */
interface Cluster extends Pick<Client, 'on' | 'connect' | 'disconnect' | 'destroy'> {
  nodes?(): Client[];
  readonly masters?: readonly ClusterNode[];
  nodeClient(node: ClusterNode): Promise<Client> | Client;
  duplicate(...options: object[]): Cluster;
}

export function locatorOf(client: RedisBusClient): Locate {
  if ('getMasterNode' in client) return () => locatePrimary(client as NodeRedisSentinel);
  if ('nodes' in client || 'masters' in client)
    return (failures, signal) => locateClusterNode(client as unknown as Cluster, failures, signal);
  const reconnects = watchReconnects(client as Client);
  return async (failures) => {
    const { count } = reconnects;
    return {
      client: client as Client,
      overrides: sentinelOverrides(client as IoredisSentinel, failures),
      mayHaveMoved: () => reconnects.count > count,
      isClusterNode: false,
    };
  };
}

/** One listener for each client, however many caches use it. */
const reconnectsByClient = new WeakMap<Client, { count: number }>();

/** Counts how often a client connects again. Each time, its host name or proxy may lead to another server. */
function watchReconnects(client: Client & { readonly status?: string; readonly isReady?: boolean }): { count: number } {
  const known = reconnectsByClient.get(client);
  if (known !== undefined) return known;
  const reconnects = { count: 0 };
  let hasConnected = client.status === 'ready' || client.isReady === true;
  client.on('ready', () => {
    if (hasConnected) reconnects.count++;
    hasConnected = true;
  });
  reconnectsByClient.set(client, reconnects);
  return reconnects;
}

/** How long to wait for a Sentinel's reply, unless the application's client has its own limit. */
const sentinelTimeoutMs = 1_000;

/** ioredis asks the Sentinels in order, and a silent one delays that. So each attempt starts with the next. */
function sentinelOverrides({ options, connector }: IoredisSentinel, failures: number): object {
  if (!options?.sentinels) return {};
  const sentinels = connector?.sentinelIterator?.sentinels ?? options.sentinels;
  const first = failures % sentinels.length;
  const { sentinelCommandTimeout = sentinelTimeoutMs } = options;
  return {
    sentinels: [...sentinels.slice(first), ...sentinels.slice(0, first)],
    role: 'master',
    sentinelCommandTimeout,
  };
}

async function locatePrimary(sentinel: NodeRedisSentinel): Promise<Server> {
  if (!sentinel.isOpen) throw new Error('the client of createSentinel is not connected; call its connect method');
  const client = await sentinel._execute(false, (primary) => primary);
  const mayHaveMoved = (): boolean => {
    const primary = sentinel.getMasterNode();
    return primary !== undefined && textOf(primary) !== addressOf(client);
  };
  return { client, overrides: {}, mayHaveMoved, isClusterNode: false };
}

/** Tries the nodes that the application's client knows, and then asks the cluster for its current nodes. */
async function locateClusterNode(cluster: Cluster, failures: number, signal: AbortSignal): Promise<Server> {
  const known = nodesOf(cluster);
  const knownNode = known[failures % (known.length + 1)];
  const client = knownNode ?? (await discoverNode(cluster, failures, signal));
  // If all known nodes have failed, the client's list is outdated until it contains the discovered node.
  let isListCurrent = knownNode !== undefined || known.length === 0;
  const mayHaveMoved = (): boolean => {
    const addresses = nodesOf(cluster).map(addressOf);
    const isListed = addresses.includes(addressOf(client));
    isListCurrent ||= isListed;
    return isListCurrent && addresses.length > 0 && !isListed;
  };
  return { client, overrides: {}, mayHaveMoved, isClusterNode: true };
}

/** Sorted, so that all instances prefer one node. Only the subscribers of that node count in the reply to PUBLISH. */
function nodesOf(cluster: Cluster): Client[] {
  const nodes = cluster.nodes?.() ?? cluster.masters!.flatMap(({ client }) => client ?? []);
  return nodes.sort((a, b) => (addressOf(a) < addressOf(b) ? -1 : 1));
}

async function discoverNode(cluster: Cluster, failures: number, signal: AbortSignal): Promise<Client> {
  const copy = cluster.nodes
    ? cluster.duplicate([], { lazyConnect: true, enableReadyCheck: false, clusterRetryStrategy: () => null })
    : cluster.duplicate({ minimizeConnections: true, clientSideCache: undefined });
  // `connect` rejects after the errors that matter.
  copy.on('error', () => {});
  signal.addEventListener('abort', () => closeClient(copy));
  const choose = <T>(nodes: readonly T[]): T => {
    if (nodes.length === 0) throw new Error('the cluster has no nodes with slots');
    return nodes[failures % nodes.length]!;
  };
  try {
    await copy.connect();
    signal.throwIfAborted();
    return copy.nodes ? choose(nodesOf(copy)) : await copy.nodeClient(choose(copy.masters!));
  } finally {
    closeClient(copy);
  }
}

function addressOf({ options }: Client): string {
  return textOf(options?.socket ?? options ?? {});
}

function textOf({ host, port }: Address): string {
  return `${host}:${port}`;
}
