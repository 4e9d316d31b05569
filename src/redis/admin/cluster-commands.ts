import { ok, RespError, RespMap, type RespReply, RespVerbatim, slotCount, slotOf } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { checkRole } from '../shared/roles.ts';
import { type Endpoint, endpointsOf, runIdOf } from '../shared/topology.ts';
import { keywordOf } from '../syntax/arguments.ts';
import { type Caller, roleOf } from './replication.ts';

const lastSlot = slotCount - 1;
const automaticMembershipMessage =
  'ERR this subcommand is not supported, because cluster membership is managed automatically; see dcache-client --help';

/** Implements CLUSTER. One shard owns all slots, and only a draining node redirects clients. */
function runCluster(args: Arguments, caller: Caller): RespReply {
  const { server } = caller;
  // Check that this port offers CLUSTER, because calls from scripts bypass the connection's check.
  checkRole(roleOf(caller), { name: 'cluster', group: 'cluster' }, args);
  const [master, ...replicas] = endpointsOf(server, roleOf(caller));
  const subcommand = keywordOf(args[1]);
  // An isolated or stuck node may have an outdated topology. Fail, so that the client asks another node.
  if (['SLOTS', 'SHARDS', 'NODES'].includes(subcommand)) server.serving.check('topology');
  switch (subcommand) {
    case 'SLOTS':
      return [[0, lastSlot, ...[master, ...replicas].map(({ host, port, id }) => [host, port, id, []])]];
    case 'SHARDS': {
      const nodes = [master, ...replicas].map((endpoint) => shardNode(endpoint, endpoint === master));
      return [
        new RespMap([
          ['slots', [0, lastSlot]],
          ['nodes', nodes],
        ]),
      ];
    }
    case 'NODES':
      return new RespVerbatim([master, ...replicas].map((endpoint) => nodeLine(endpoint, master)).join(''));
    case 'REPLICAS':
    case 'SLAVES':
      return replicas.map((endpoint) => nodeLine(endpoint, master).trimEnd());
    case 'INFO':
      return new RespVerbatim(infoText(1 + replicas.length, server.serving.rules.isDown));
    case 'MYID':
      return [master, ...replicas].find(({ isSelf }) => isSelf)!.id;
    case 'MYSHARDID':
      return runIdOf('the only shard');
    case 'KEYSLOT':
      return slotOf(args[2]!);
    case 'COUNT-FAILURE-REPORTS':
      return 0;
    default:
      throw new RespError(automaticMembershipMessage);
  }
}

/**
 * Like `runCluster`, but also handles CLUSTER FAILOVER TAKEOVER, which lets the remaining nodes continue after a
 * majority is permanently lost. No other form of FAILOVER is supported, and scripts cannot request a takeover.
 */
function runClusterOrFailover(args: Arguments, caller: Caller): RespReply | Promise<RespReply> {
  const { forceQuorum } = caller.server;
  const isTakeover = isFailover(args) && keywordOf(args[2]) === 'TAKEOVER' && args.length === 3;
  if (!isTakeover || !forceQuorum) return runCluster(args, caller);
  return forceQuorum().then(() => ok);
}

const isFailover = (args: Arguments): boolean => keywordOf(args[1]) === 'FAILOVER';

function shardNode({ id, host, port }: Endpoint, isMaster: boolean): RespMap {
  return new RespMap([
    ['id', id],
    ['port', port],
    ['ip', host],
    ['endpoint', host],
    ['role', isMaster ? 'master' : 'replica'],
    ['replication-offset', 0],
    ['health', 'online'],
  ]);
}

/** `id host:port@port flags master ping-sent pong-received epoch link-state slots` */
function nodeLine({ id, host, port, isSelf }: Endpoint, master: Endpoint): string {
  const isMaster = id === master.id;
  const flags = `${isSelf ? 'myself,' : ''}${isMaster ? 'master' : 'slave'}`;
  const masterId = isMaster ? '-' : master.id;
  const slots = isMaster ? ` 0-${lastSlot}` : '';
  return `${id} ${host}:${port}@${port} ${flags} ${masterId} 0 0 1 connected${slots}\n`;
}

function infoText(nodeCount: number, isFailing: boolean): string {
  const fields = {
    cluster_enabled: 1,
    cluster_state: isFailing ? 'fail' : 'ok',
    cluster_slots_assigned: slotCount,
    cluster_slots_ok: slotCount,
    cluster_slots_pfail: 0,
    cluster_slots_fail: 0,
    cluster_known_nodes: nodeCount,
    cluster_size: 1,
    cluster_current_epoch: 1,
    cluster_my_epoch: 1,
  };
  return Object.entries(fields)
    .map(([name, value]) => `${name}:${value}\r\n`)
    .join('');
}

/** Shared fields for ASKING, READONLY and READWRITE. The default handlers only reply OK. */
const clientModeCommand = {
  flags: 'loading stale fast',
  categories: ['@connection'],
  permission: 'read',
  session: () => ok,
  runInScript: () => ok,
} as const;

/** Builds the handler for READONLY or READWRITE, which decide whether a draining node redirects the client's reads. */
function replicaReadsHandler({ isOn }: { isOn: boolean }) {
  return (_: Arguments, client: RespClient): RespReply => {
    client.readsFromReplica = isOn;
    return ok;
  };
}

export const clusterCommands: readonly RespCommand[] = define('cluster', [
  {
    syntax: 'cluster',
    subcommands: {
      'count-failure-reports': 'node-id',
      failover: '[TAKEOVER]',
      info: '',
      keyslot: 'key',
      myid: '',
      myshardid: '',
      nodes: '',
      replicas: 'node-id',
      shards: '',
      slaves: 'node-id',
      slots: '',
    },
    summary: 'Returns the nodes, as Redis Cluster does. One shard has all slots.',
    permission: (args) => (isFailover(args) ? 'admin' : 'read'),
    session: runClusterOrFailover,
    runInScript: runCluster,
  },
  { ...clientModeCommand, syntax: 'asking', flags: 'fast', summary: 'Has no effect, because slots never migrate.' },
  {
    syntax: 'readonly',
    ...clientModeCommand,
    session: replicaReadsHandler({ isOn: true }),
    summary: 'Keeps reads on this node while it drains.',
  },
  {
    syntax: 'readwrite',
    ...clientModeCommand,
    session: replicaReadsHandler({ isOn: false }),
    summary: 'Reverts READONLY.',
  },
]);
