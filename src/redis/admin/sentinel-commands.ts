import { inTime, timeoutScale } from '#base';
import { noReply, nullArray, ok, RespError, RespMap, type RespReply, RespSimple } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.ts';
import { define } from '../command/define.ts';
import { defaultMasterName } from '../shared/master-watch.ts';
import { type Endpoint, endpointsOf, sentinelEndpoints } from '../shared/topology.ts';
import { keywordOf, textOf } from '../syntax/arguments.ts';
import { RefusedCallError } from '../syntax/errors.ts';
import { type Caller, roleOf, roleReply } from './replication.ts';

/** How long a request for the master waits for an election. */
const leaderTimeoutMs = 1_000 * timeoutScale;

/**
 * Whether this node is isolated, stuck or still loading. Such a node cannot reliably name the master, so clients should
 * ask another Sentinel.
 */
function isDown(server: RespServer): boolean {
  return server.serving.admit('ping', 'none') !== 'run';
}

/**
 * A node names itself as the master during an election, and while it wrongly believes that it leads. A client would then
 * stay on this node, so it first confirms the leader, as for a linearizable read.
 */
function runSentinelSession(args: Arguments, client: RespClient): RespReply | Promise<RespReply> {
  const { server } = client;
  const namesItself = (): boolean => sentinelEndpoints(server, client.role)[0].isSelf;
  const asksForMaster = ['GET-MASTER-ADDR-BY-NAME', 'MASTER', 'MASTERS'].includes(keywordOf(args[1]));
  if (!asksForMaster || !server.confirmLeader || isDown(server) || !namesItself()) return runSentinel(args, client);
  const barrier = server.confirmLeader(server.clock.monotonicMs() + leaderTimeoutMs);
  return inTime(server.clock, leaderTimeoutMs, barrier, () => new Error('no leader')).then(
    () => runSentinel(args, client),
    () => runSentinel(args, client, /* isUnconfirmed */ namesItself()),
  );
}

function runSentinel(
  args: Arguments,
  caller: Caller & Partial<Pick<RespClient, 'end'>>,
  isUnconfirmed = false,
): RespReply {
  const { server, databases } = caller;
  const isMasterDown = isUnconfirmed || isDown(server);
  const role = roleOf(caller);
  const sentinels = endpointsOf(server, role);
  const [master, ...replicas] = sentinelEndpoints(server, role);
  const [, subcommand, nameArgument] = args;
  const name = nameArgument ? textOf(nameArgument) : defaultMasterName;
  // Any master name is accepted, and is remembered for MASTERS. RESET takes a pattern instead of a name.
  if (nameArgument && keywordOf(subcommand) !== 'RESET') server.masters.addAndShareName(name, databases?.[0]);
  const masterState = (masterName: string): RespMap =>
    stateOf({ ...master, name: masterName }, isMasterDown ? 's_down,o_down,master,disconnected' : 'master', {
      'config-epoch': 0,
      'num-slaves': replicas.length,
      'num-other-sentinels': sentinels.length - 1,
      quorum: Math.floor(sentinels.length / 2) + 1,
      'failover-timeout': 180_000,
      'parallel-syncs': 1,
    });
  if (isMasterDown && role !== 'mixed' && ['GET-MASTER-ADDR-BY-NAME', 'MASTER'].includes(keywordOf(subcommand))) {
    // Predis gives up on nil, redis-rb on an error, and node-redis on `s_down`. All clients try another Sentinel after a
    // disconnect.
    caller.end?.();
    return noReply;
  }
  switch (keywordOf(subcommand)) {
    case 'GET-MASTER-ADDR-BY-NAME':
      return isMasterDown ? nullArray : [master.host, String(master.port)];
    case 'MASTER':
      return masterState(name);
    case 'MASTERS':
      return server.masters.namesOf(databases?.[0]).map(masterState);
    case 'REPLICAS':
    case 'SLAVES':
      return replicas.map((endpoint) =>
        stateOf(endpoint, isMasterDown ? 's_down,slave,disconnected' : 'slave', {
          'master-link-status': 'ok',
          'master-host': master.host,
          'master-port': master.port,
          'slave-priority': 100,
        }),
      );
    // A Sentinel does not list itself.
    case 'SENTINELS':
      return sentinels.filter(({ isSelf }) => !isSelf).map((endpoint) => stateOf(endpoint, 'sentinel', {}));
    case 'MYID':
      return sentinels.find(({ isSelf }) => isSelf)!.id;
    case 'CKQUORUM':
      if (isMasterDown) throw new RespError('NOQUORUM 1 usable Sentinels. This node cannot reach a leader');
      return new RespSimple(
        `OK ${sentinels.length} usable Sentinels. Quorum and failover authorization can be reached`,
      );
    case 'RESET':
      return 0;
    case 'FLUSHCONFIG':
      return ok;
    default:
      throw new RespError('ERR the leader is elected automatically; see dcache-client transfer-leadership');
  }
}

/** Returns the fields of INFO's Sentinel section. */
export function sentinelFields({ server, databases }: Caller): Readonly<Record<string, string | number>> {
  const names = server.masters.namesOf(databases?.[0]);
  const [{ host, port }] = sentinelEndpoints(server, 'sentinel');
  const sentinelCount = endpointsOf(server, 'sentinel').length;
  const state = `status=${isDown(server) ? 'odown' : 'ok'},address=${host}:${port},slaves=0,sentinels=${sentinelCount}`;
  return {
    sentinel_masters: names.length,
    sentinel_tilt: 0,
    sentinel_tilt_since_seconds: -1,
    sentinel_running_scripts: 0,
    sentinel_scripts_queue_length: 0,
    sentinel_simulate_failure_flags: 0,
    // Sanitize names, so that they cannot inject fields or lines.
    ...Object.fromEntries(names.map((name, at) => [`master${at}`, `name=${name.replace(/[^!-~]|,/g, '_')},${state}`])),
  };
}

/** Describes a master, replica or Sentinel. `flags` is a comma-separated list that includes that role. */
function stateOf(
  { name, host, port, id }: Endpoint,
  flags: string,
  extraFields: Readonly<Record<string, unknown>>,
): RespMap {
  const fields = {
    name,
    ip: host,
    port,
    runid: id,
    flags,
    'link-pending-commands': 0,
    'link-refcount': 1,
    'last-ping-sent': 0,
    'last-ok-ping-reply': 0,
    'last-ping-reply': 0,
    'down-after-milliseconds': 1_000,
    ...(flags !== 'sentinel' && {
      'info-refresh': 0,
      'role-reported': /master|slave/.exec(flags)![0],
      'role-reported-time': 0,
    }),
    ...extraFields,
  };
  // Sentinel writes all values as text.
  return new RespMap(Object.entries(fields).map(([field, value]) => [field, String(value)]));
}

export const sentinelCommands: readonly RespCommand[] = define('sentinel', [
  {
    syntax: 'sentinel',
    subcommands: {
      ckquorum: 'master-name',
      flushconfig: '',
      'get-master-addr-by-name': 'master-name',
      master: 'master-name',
      masters: '',
      myid: '',
      replicas: 'master-name',
      reset: 'pattern',
      sentinels: 'master-name',
      slaves: 'master-name',
    },
    summary: 'Returns the nodes, as Redis Sentinel does, for any master name.',
    permission: 'read',
    session: runSentinelSession,
    runInScript: (args, { server }, databases) => {
      if (server.role !== 'mixed') throw new RefusedCallError('ERR Unknown Redis command called from script');
      return runSentinel(args, { server, databases });
    },
  },
  {
    syntax: 'role',
    group: 'server',
    flags: 'noscript loading stale fast',
    categories: ['@admin', '@dangerous'],
    summary: 'Returns whether this node is a master, a replica or a Sentinel.',
    permission: 'read',
    session: (_, client) => roleReply(client),
  },
]);
