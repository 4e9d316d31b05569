import { ok, RespError, RespMap, type RespReply, RespSimple } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.js';
import { define } from '../command/define.js';
import { usualName } from '../shared/master-watch.js';
import { type Place, places } from '../shared/topology.js';
import { textOf, word } from '../syntax/arguments.js';

function sentinel(args: Arguments, { server }: Pick<RespClient, 'server'>): RespReply {
  const all = places(server);
  const [master, ...replicas] = all;
  const [, what, given] = args;
  const name = given ? textOf(given) : usualName;
  if (given) server.masters.learn(name);
  switch (word(what)) {
    case 'GET-MASTER-ADDR-BY-NAME':
      return [master.host, String(master.port)];
    case 'MASTER':
      return masterState(name, master, all.length);
    case 'MASTERS':
      return [...server.masters.names].map((one) => masterState(one, master, all.length));
    case 'REPLICAS':
    case 'SLAVES':
      return replicas.map((place) =>
        stateOf(place, 'slave', {
          'master-link-status': 'ok',
          'master-host': master.host,
          'master-port': master.port,
          'slave-priority': 100,
        }),
      );
    // The node that is asked is not in its own list.
    case 'SENTINELS':
      return all.filter(({ isSelf }) => !isSelf).map((place) => stateOf(place, 'sentinel', {}));
    case 'MYID':
      return all.find(({ isSelf }) => isSelf)!.id;
    case 'CKQUORUM':
      return new RespSimple(`OK ${all.length} usable Sentinels. Quorum and failover authorization can be reached`);
    case 'RESET':
      return 0;
    case 'FLUSHCONFIG':
      return ok;
    default:
      throw new RespError('ERR the nodes choose their leader themselves; see dcache-client transfer-leadership');
  }
}

function masterState(name: string, master: Place, nodes: number): RespMap {
  return stateOf({ ...master, name }, 'master', {
    'num-slaves': nodes - 1,
    'num-other-sentinels': nodes - 1,
    quorum: Math.floor(nodes / 2) + 1,
    'failover-timeout': 180_000,
    'parallel-syncs': 1,
    'config-epoch': 0,
  });
}

function stateOf({ name, host, port, id }: Place, flags: string, more: Readonly<Record<string, unknown>>): RespMap {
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
    ...more,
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
    right: 'read',
    session: sentinel,
    runInScript: sentinel,
  },
  {
    syntax: 'role',
    group: 'server',
    flags: 'noscript loading stale fast',
    categories: ['@admin', '@dangerous'],
    summary: 'Returns master, because every node takes every command, and the other nodes.',
    right: 'read',
    session: (_, { server }) => [
      'master',
      0,
      places(server)
        .filter(({ isSelf }) => !isSelf)
        .map(({ host, port }) => [host, String(port), '0']),
    ],
  },
]);
