/** Each port for Redis clients answers as one kind of Redis, and clients leave a node that cannot serve them. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Cluster as IoCluster, Redis } from 'ioredis';
import { createSentinel } from 'redis';
import { eventually, freePort, temporaryDirectory } from '#testing';
import { Cluster, type Node, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

type Role = 'plain' | 'sentinel' | 'cluster';

const host = '127.0.0.1';
const programs = fileURLToPath(new URL('../../programs/', import.meta.url));
const folder = temporaryDirectory('dcache-roles-');
const ports = new Map<string, Record<Role, number>>();
const cleanups: (() => void)[] = [];
let cluster: Cluster;

const portOf = ({ name }: Node, role: Role): number => ports.get(name)![role];
const needs = (what: string, isThere: boolean) => ({
  skip: !isThere && process.env['DCACHE_CI'] === undefined && `${what} is missing`,
});
const has = (command: string, ...args: string[]): boolean => spawnSync(command, args).status === 0;

before(async () => {
  for (const name of ['node1', 'node2', 'node3'])
    ports.set(name, { plain: await freePort(), sentinel: await freePort(), cluster: await freePort() });
  cluster = await Cluster.start(3, (name) => {
    const own = ports.get(name)!;
    return [
      '--resp',
      // Doubled like the election timeout, so that a node sends its waiting clients away before their commands fail.
      '--request-timeout=10s',
      `--redis-port=${own.plain}`,
      `--sentinel-port=${own.sentinel}`,
      `--redis-cluster-port=${own.cluster}`,
    ];
  });
  for (const node of cluster.nodes)
    await eventually('gossip has the ports of all nodes', async () => {
      return (await ask(portOf(node, 'sentinel'), 'SENTINEL SENTINELS mymaster')).startsWith('*2');
    });
});

after(async () => {
  for (const cleanup of cleanups) cleanup();
  await cluster.destroy();
});

function wire(port: number): RespWire {
  const one = new RespWire(port);
  cleanups.push(() => one.close());
  return one;
}

/** Sends one command on a new connection. */
function ask(port: number, line: string): Promise<string> {
  const one = new RespWire(port);
  return one.send(...line.split(' ')).finally(() => one.close());
}

function start(command: string, ...args: string[]): ChildProcess {
  const child = spawn(command, args, { stdio: 'ignore', cwd: folder });
  cleanups.push(() => child.kill('SIGKILL'));
  return child;
}

/** What a client learns from a reply about the kind of the server. */
function kindIn(line: string, reply: string): unknown {
  if (reply.startsWith('-')) return reply;
  if (line === 'INFO')
    return reply.match(/^(redis_mode|cluster_enabled|role|sentinel_masters):\w+|^# (Sentinel|Keyspace)/gm);
  if (line === 'HELLO') return reply.match(/(mode|role)\r\n\$\d+\r\n\w+/g);
  return line === 'ROLE' ? reply.split('\r\n', 3) : reply[0];
}

test(
  'each port tells its kind as Redis does in this role',
  needs('redis-server', has('redis-server', '--version')),
  async () => {
    const real = { plain: await freePort(), sentinel: await freePort(), cluster: await freePort() };
    writeFileSync(join(folder, 'sentinel.conf'), `sentinel monitor mymaster ${host} ${real.plain} 1\n`);
    const at = (port: number): string[] => ['--port', String(port), '--bind', host];
    start('redis-server', ...at(real.plain), '--save', '');
    start('redis-server', 'sentinel.conf', '--sentinel', ...at(real.sentinel));
    start(
      'redis-server',
      ...at(real.cluster),
      '--save',
      '',
      '--cluster-enabled',
      'yes',
      '--cluster-port',
      String(await freePort()),
    );
    for (const port of Object.values(real))
      await eventually('Redis answers', async () => (await ask(port, 'PING')) === '+PONG\r\n');
    await ask(real.cluster, 'CLUSTER ADDSLOTSRANGE 0 16383');
    await eventually('it has its slots', async () => (await ask(real.cluster, 'CLUSTER INFO')).includes('state:ok'));
    const lines = [
      ...[
        'INFO',
        'HELLO',
        'ROLE',
        'PING',
        'SET k v',
        'GET k',
        'DEL k',
        'EVAL return 0',
        'MULTI',
        'PUBLISH a b',
        'CLIENT ID',
      ],
      ...['SELECT 0', 'SELECT 3', 'MOVE k 1', 'SWAPDB 0 1', 'COPY k k DB 1', 'READONLY', 'READWRITE', 'ASKING'],
      ...[
        'CLUSTER INFO',
        'CLUSTER SLOTS',
        'CLUSTER SHARDS',
        'CLUSTER NODES',
        'SENTINEL MASTERS',
        'SENTINEL REPLICAS mymaster',
      ],
    ];
    const leader = await cluster.leader();
    for (const role of ['plain', 'sentinel', 'cluster'] as const)
      for (const node of role === 'cluster' ? [leader] : cluster.nodes)
        for (const line of lines) {
          const [ours, theirs] = [await ask(portOf(node, role), line), await ask(real[role], line)];
          assert.deepEqual(kindIn(line, ours), kindIn(line, theirs), `${line} on the port for ${role}`);
        }
  },
);

test('MEMORY STATS counts the keys of all databases', async () => {
  const client = new Redis(portOf(cluster.nodes[0]!, 'plain'), host, { db: 3 });
  cleanups.push(() => client.disconnect());
  await client.multi().flushall().mset('a', 'x'.repeat(5_000), 'b', '1').exec();
  const stats = (await client.memory('STATS')) as unknown[];
  const field = (name: string): unknown => stats[stats.indexOf(name) + 1];
  assert.deepEqual([field('keys.count'), stats.includes('db.3'), stats.includes('db.0')], [2, true, false]);
  assert.ok(Number(field('dataset.bytes')) > 5_000);
});

test('a port names only ports of its own kind, and a Sentinel names the plain port of the leader', async () => {
  const leader = await cluster.leader();
  const numbersIn = (reply: string): number[] => reply.match(/\b\d{4,5}\b/g)!.map(Number);
  for (const node of cluster.nodes) {
    const master = await ask(portOf(node, 'sentinel'), 'SENTINEL GET-MASTER-ADDR-BY-NAME mymaster');
    assert.deepEqual(numbersIn(master), [portOf(leader, 'plain')]);
    const sentinels = numbersIn(await ask(portOf(node, 'sentinel'), 'SENTINEL SENTINELS mymaster'));
    const slots = numbersIn(await ask(portOf(node, 'cluster'), 'CLUSTER SLOTS'));
    for (const other of cluster.nodes) {
      assert.equal(sentinels.includes(portOf(other, 'sentinel')), other !== node);
      assert.ok(slots.includes(portOf(other, 'cluster')));
    }
    assert.match(await ask(portOf(node, 'cluster'), 'INFO'), node === leader ? /role:master/ : /role:slave/);
  }
});

test('on the mixed port, a client in another database than 0 is told that there is no cluster', async () => {
  const client = wire(cluster.nodes[0]!.rpcPort);
  assert.match(await client.send('INFO', 'cluster'), /cluster_enabled:1/);
  await client.send('SELECT', '3');
  assert.match(await client.send('INFO', 'cluster'), /cluster_enabled:0/);
});

test('ioredis and node-redis use the ports for Sentinel and for Redis Cluster', async () => {
  const at = (role: Role) => cluster.nodes.map((node) => ({ host, port: portOf(node, role) }));
  const sentinel = new Redis({ sentinels: at('sentinel'), name: 'cache' });
  const sharded = new IoCluster(at('cluster'), { scaleReads: 'slave' });
  const official = await createSentinel({ name: 'cache', sentinelRootNodes: at('sentinel') }).connect();
  try {
    assert.deepEqual([await sentinel.incr('n'), await sharded.incr('n'), await official.incr('n')], [1, 2, 3]);
    assert.equal(await sharded.get('n'), '3');
  } finally {
    for (const client of [sentinel, sharded]) client.disconnect();
    await official.destroy();
  }
});

test(
  'Predis reads and writes through Sentinel, also on the mixed port',
  needs('Predis', existsSync('/usr/share/php/Predis')),
  async () => {
    for (const all of [
      cluster.nodes.map((node) => portOf(node, 'sentinel')),
      cluster.nodes.map(({ rpcPort }) => rpcPort),
    ]) {
      const { stdout, stderr } = await run('php', [`${programs}predis-sentinel.php`, ...all.map(String)]);
      assert.equal(stdout + stderr, 'ok');
    }
  },
);

test(
  'go-redis uses all three ports',
  needs('go-redis', existsSync('/usr/share/gocode/src/gopkg.in/redis.v5') && has('go', 'version')),
  async () => {
    const [follower] = (await cluster.followers()) as [Node];
    const addresses = (['plain', 'sentinel', 'cluster'] as const).map((role) => `${host}:${portOf(follower, role)}`);
    const env = { GO111MODULE: 'off', GOPATH: '/usr/share/gocode', GOCACHE: join(folder, 'go') };
    const { stdout, stderr } = await run('go', ['run', `${programs}go-redis.go`, ...addresses], { env });
    assert.equal(stdout + stderr, '1 <nil>\n2 <nil>\n3 <nil>\n');
  },
);

test('when the leader freezes, all Sentinels announce the new master, and only to their own clients', async () => {
  const leader = await cluster.leader();
  const [asked, other] = (await cluster.followers()) as [Node, Node];
  const [lettuce, mixed, application] = [portOf(other, 'sentinel'), other.rpcPort, portOf(other, 'plain')].map(
    wire,
  ) as [RespWire, RespWire, RespWire];
  await lettuce.send('PSUBSCRIBE', '*');
  await application.send('PSUBSCRIBE', '*');
  await mixed.send('SUBSCRIBE', '+switch-master');
  await ask(portOf(asked, 'sentinel'), 'SENTINEL GET-MASTER-ADDR-BY-NAME shop');
  await eventually('the other node knows the name', async () =>
    (await ask(portOf(other, 'sentinel'), 'ROLE')).includes('shop'),
  );
  await ask(portOf(other, 'plain'), 'PUBLISH news one');
  assert.match(await application.next(), /news/);
  leader.signal('SIGSTOP');
  try {
    const expected = `shop ${host} ${portOf(leader, 'plain')} ${host} `;
    for (let message = ''; !message.includes(expected);) {
      message = await lettuce.next();
      assert.match(message, /\+switch-master/);
    }
    assert.match(await mixed.next(), new RegExp(`mymaster ${host} ${leader.rpcPort} `));
    await ask(portOf(other, 'plain'), 'PUBLISH news two');
    assert.match(await application.next(), /news/);
  } finally {
    leader.signal('SIGCONT');
  }
  await cluster.formed(3);
});

test(
  'a node without a majority fails the checks of HAProxy, and sends its waiting clients and subscribers away',
  needs('HAProxy', has('haproxy', '-v')),
  async () => {
    const alone = await cluster.leader();
    const others = await cluster.followers();
    const [plain, sentinel] = [portOf(alone, 'plain'), portOf(alone, 'sentinel')];
    // Two usual checks: PING, and the search for the master.
    const checks = [
      'option redis-check',
      'option tcp-check\n tcp-check send info\\ replication\\r\\n\n tcp-check expect string role:master',
    ];
    const fronts = [await freePort(), await freePort()];
    const sections = checks.map(
      (check, at) =>
        `listen redis${at}\n bind ${host}:${fronts[at]}\n ${check}\n server one ${host}:${plain} check inter 500ms\n`,
    );
    const defaults =
      'global\n maxconn 100\ndefaults\n mode tcp\n timeout connect 10s\n timeout client 1m\n timeout server 1m\n';
    writeFileSync(join(folder, 'haproxy.cfg'), defaults + sections.join(''));
    start('haproxy', '-db', '-f', 'haproxy.cfg');
    const passes = (isOpen: boolean): Promise<unknown> =>
      eventually(`HAProxy ${isOpen ? 'uses' : 'drops'} the node`, async () => {
        const replies = await Promise.all(fronts.map((port) => ask(port, 'ECHO a')));
        return replies.every((reply) => (reply !== '(closed)') === isOpen);
      });
    await passes(true);
    const [worker, subscriber, idle] = [wire(plain), wire(plain), wire(alone.rpcPort)];
    await subscriber.send('SUBSCRIBE', 'news');
    const wait = worker.send('BLPOP', 'jobs', '0');
    await eventually('the worker waits', async () =>
      (await idle.send('INFO', 'clients')).includes('blocked_clients:1'),
    );
    for (const node of others) node.signal('SIGSTOP');
    try {
      assert.deepEqual([await wait, await subscriber.next()], ['(closed)', '(closed)']);
      await passes(false);
      assert.match(await idle.send('PING'), /^-CLUSTERDOWN /);
      assert.match(await idle.send('PUBLISH', 'news', 'x'), /^-CLUSTERDOWN no leader accepted the message in time/);
      assert.match(await idle.send('ROLE'), /slave/);
      assert.equal(await idle.send('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'cache'), '*-1\r\n');
      assert.match(await idle.send('SENTINEL', 'MASTERS'), /s_down/);
      assert.match(await idle.send('CLUSTER', 'SLOTS'), /^-CLUSTERDOWN /);
      assert.match(await idle.send('CLUSTER', 'INFO'), /cluster_state:fail/);
      await eventually(
        'the Sentinel sends clients away',
        async () => (await ask(sentinel, 'SENTINEL GET-MASTER-ADDR-BY-NAME cache')) === '(closed)',
      );
    } finally {
      for (const node of others) node.signal('SIGCONT');
    }
    await passes(true);
    await eventually('it answers again', async () => (await idle.send('PING')) === '+PONG\r\n');
  },
);
