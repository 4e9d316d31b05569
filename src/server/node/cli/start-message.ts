import { type Address, formatAddress, isUnspecified, parseAddress } from '#base';
import { parseEngine } from '#engine/address';
import { formatMib } from '../../capacity/fill-warning.ts';
import type { ServerOptions } from '../../config/settings/options.ts';
import { type RedisPorts, redisPorts } from '../../config/settings/redis-ports.ts';
import { defaultAddr } from '../../config/settings/table.ts';

/** Printed when `dcache` is run without any settings. */
export const firstSteps = `dcache: nothing to start: no options were given. To get started:

  dcache --bootstrap       start a cache for HTTP, gRPC and Redis on port 9200
  dcache dev               start a Redis server for development
  dcache run -- COMMAND    run an application with its own Redis

dcache --help lists all commands and flags. dcache-client reads and writes keys.
`;

const formatNode = ({ host, port }: Address): string => formatAddress(host, port);

/**
 * Formats the startup banner for a terminal: version, addresses, and commands to reach the node. `cluster` is the
 * cluster to which the node already belonged. If there is none, the node may still be waiting to join.
 */
export function startMessage(
  options: ServerOptions,
  rpcAddr: string,
  version: string,
  cluster: string | undefined,
  ports: RedisPorts = {},
  maxBytes?: number,
): string {
  const {
    id,
    http,
    grpc,
    serverTlsCertFile,
    addr = defaultAddr,
    inMemory = true,
    dataDir,
    authTokenFile,
    engine,
    bootstrap = false,
    join = [],
  } = options;
  const scheme = serverTlsCertFile ? 'https' : 'http';
  const authFlag = authTokenFile ? " -H 'Authorization: Bearer TOKEN'" : '';
  const url = `${scheme}://${rpcAddr}`;
  const gossipAddress = parseAddress(addr);
  const joinAddress =
    gossipAddress && !isUnspecified(gossipAddress.host)
      ? formatAddress(gossipAddress.host, gossipAddress.port)
      : `HOST:${gossipAddress?.port}`;
  const lines: [label: string, detail: string][] = [];
  if (http) {
    lines.push(['write', `curl -X PUT -d 'a value'${authFlag} ${url}/greeting`]);
    lines.push(['read', `curl${authFlag} ${url}/greeting`]);
    lines.push(['web UI', `${url}/-/`]);
  }
  if (grpc) lines.push(['client', `dcache-client --addr ${rpcAddr}${serverTlsCertFile ? ' --tls' : ''} servers`]);
  const redisFlags = redisPorts.flatMap(({ role, flag }) => (ports[role] ? `--${flag} ${ports[role]}` : []));
  if (redisFlags.length > 0) lines.push(['redis', redisFlags.join(', ')]);
  const disabledProtocols = [http ? [] : 'HTTP, web UI and probes (--http)', grpc ? [] : 'gRPC (--grpc)'].flat();
  if (disabledProtocols.length > 0) lines.push(['off', disabledProtocols.join('; ')]);
  if (engine) lines.push(['data', `in the engine at ${parseEngine(engine).nodes.map(formatNode).join()}`]);
  else {
    lines.push(['join', `dcache --join ${joinAddress} …`]);
    lines.push(['data', inMemory ? 'in memory' : String(dataDir)]);
    if (maxBytes) lines.push(['limit', formatMib(maxBytes)]);
  }
  const details = lines.map(([label, detail]) => `  ${label.padEnd(7)} ${detail}\n`).join('');
  const isServing = engine || bootstrap || cluster !== undefined;
  const pendingActivity = join.length > 0 ? 'joining its cluster and listening at' : 'waiting for a cluster at';
  const activity = isServing ? 'serving at' : pendingActivity;
  // If no client protocol is enabled on the RPC port, only peers use it, so show a Redis port instead.
  const redisPort = http || grpc || options.resp ? undefined : redisPorts.map(({ role }) => ports[role]).find(Boolean);
  const address = redisPort ? rpcAddr.replace(/\d+$/, String(redisPort)) : rpcAddr;
  return `\ndcache ${version}, node ${id}, ${activity} ${address}\n${details}\n`;
}
