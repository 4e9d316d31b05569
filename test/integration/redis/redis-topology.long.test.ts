/** What nodes tell Redis clients about the cluster, as Sentinel and as Redis Cluster. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Cluster as IoCluster, Redis } from 'ioredis';
import { eventually } from '#testing';
import { Cluster, http, type Node } from '../support/harness.ts';

/** The name that the nodes announce, in place of the address on which they listen. */
const host = 'localhost';
let cluster: Cluster;
const clients: (Redis | IoCluster)[] = [];

before(async () => {
  cluster = await Cluster.start(3, ['--resp', '--advertise', host]);
});

after(async () => {
  for (const client of clients) client.disconnect();
  await cluster.destroy();
});

function connect({ rpcPort }: Node): Redis {
  const client = new Redis(rpcPort, '127.0.0.1').on('error', () => {});
  clients.push(client);
  return client;
}

const placesOf = (nodes: readonly Node[]): string[] => nodes.map(({ rpcPort }) => `${host}:${rpcPort}`).sort();
const field = (flat: readonly unknown[], name: string): unknown => flat[flat.indexOf(name) + 1];
const placesIn = (states: unknown): string[] =>
  (states as unknown[][]).map((state) => `${field(state, 'ip')}:${field(state, 'port')}`).sort();

test('every node names the leader as the master of any name, and the others as replicas and sentinels', async () => {
  const leader = await cluster.leader();
  const followers = await cluster.followers();
  for (const node of cluster.nodes) {
    const redis = connect(node);
    const others = placesOf(cluster.nodes.filter((one) => one !== node));
    assert.deepEqual(await redis.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'any'), [host, String(leader.rpcPort)]);
    assert.deepEqual(placesIn(await redis.call('SENTINEL', 'REPLICAS', 'any')), placesOf(followers));
    assert.deepEqual(placesIn(await redis.call('SENTINEL', 'SENTINELS', 'any')), others);
    const masters = (await redis.call('SENTINEL', 'MASTERS')) as unknown[][];
    assert.deepEqual(masters.map((state) => field(state, 'name')).sort(), ['any', 'mymaster']);
    assert.deepEqual(placesIn(masters), placesOf([leader, leader]));
    // A client compares the role with what the Sentinel has said.
    const [role, ...about] = (await redis.call('ROLE')) as [string, unknown, unknown];
    if (node !== leader) assert.deepEqual([role, ...about], ['slave', host, leader.rpcPort, 'connected', 0]);
    else
      assert.deepEqual(
        [role, (about[1] as string[][]).map(([ip, port]) => `${ip}:${port}`).sort()],
        ['master', others],
      );
    const info = await redis.info('replication');
    assert.match(info, /^role:master\r$/m);
    assert.deepEqual([...info.matchAll(/ip=(.+),port=(\d+)/g)].map(([, ip, port]) => `${ip}:${port}`).sort(), others);
  }
});

test('every node tells of one shard with all slots, and takes every key without a redirection', async () => {
  const leader = await cluster.leader();
  for (const node of cluster.nodes) {
    const redis = connect(node);
    const [[first, last, ...owners], ...more] = (await redis.call('CLUSTER', 'SLOTS')) as [
      [number, number, ...string[][]],
    ];
    assert.deepEqual([first, last, more, owners[0]![1]], [0, 16_383, [], leader.rpcPort]);
    assert.deepEqual(owners.map(([ip, port]) => `${ip}:${port}`).sort(), placesOf(cluster.nodes));
    const [shard] = (await redis.call('CLUSTER', 'SHARDS')) as [unknown[]];
    assert.deepEqual([field(shard, 'slots'), placesIn(field(shard, 'nodes'))], [[0, 16_383], placesOf(cluster.nodes)]);
    const own = `^${await redis.call('CLUSTER', 'MYID')} ${host}:${node.rpcPort}@\\d+ myself,${node === leader ? 'master' : 'slave'} `;
    assert.match(String(await redis.call('CLUSTER', 'NODES')), new RegExp(own, 'm'));
    assert.match(String(await redis.call('CLUSTER', 'INFO')), /cluster_state:ok.*cluster_known_nodes:3\r/s);
    // The check value of the CRC in the specification of Redis Cluster.
    assert.equal(await redis.call('CLUSTER', 'KEYSLOT', 'a{123456789}b'), 0x31c3);
    for (const command of ['READONLY', 'ASKING', 'READWRITE']) assert.equal(await redis.call(command), 'OK');
    assert.equal(await redis.mset('a', '1', 'b', '2'), 'OK');
  }
});

test('reads that a client spreads are answered by all nodes', async () => {
  // ioredis uses only the first address of a seed's name, which can be ::1. It then connects to the announced names.
  const client = new IoCluster([{ host: '127.0.0.1', port: cluster.nodes[0]!.rpcPort }], { scaleReads: 'all' });
  clients.push(client.on('error', () => {}));
  await client.set('spread', 'value');
  const hasHits = async ({ rpcPort }: Node): Promise<boolean> =>
    /^dcache_\w*hits\w* [1-9]/m.test((await http(rpcPort, 'GET', '/-/metrics')).text);
  await eventually('each node has answered a read', async () => {
    for (let count = 0; count < 10; count++) assert.equal(await client.get('spread'), 'value');
    return (await Promise.all(cluster.nodes.map(hasHits))).every(Boolean);
  });
});

test('CLIENT LIST shows the clients of all nodes and their keys, and UNBLOCK and KILL find them by their ids', async () => {
  const workers = cluster.nodes.map(connect);
  const ids = await Promise.all(workers.map((one) => one.client('ID')));
  const waits = workers.map((one) => one.blpop('jobs', 'a b,c', 0));
  const admin = connect(cluster.nodes[0]!);
  const lines = await eventually('three waiting clients', async () => {
    const found = String(await admin.client('LIST')).match(/^.* flags=b .*$/gm);
    return found?.length === 3 && found;
  });
  assert.deepEqual(
    lines.map((line) => /^id=(\d+) .* node=(\S+) waits-for=(\S+)$/.exec(line)?.slice(1).join(' ')).sort(),
    cluster.nodes.map(({ name }, at) => `${ids[at]} ${name} jobs,a%20b%2Cc`).sort(),
  );
  assert.equal(new Set(ids).size, 3);
  for (const [at, id] of ids.entries()) {
    assert.match(String(await admin.call('CLIENT', 'LIST', 'ID', id)), new RegExp(`^id=${id} .*\\n$`));
    assert.deepEqual([await admin.call('CLIENT', 'UNBLOCK', id), await waits[at]], [1, null]);
    assert.equal(await admin.call('CLIENT', 'KILL', 'ID', id), 1);
    await eventually('the client is gone', async () => (await admin.call('CLIENT', 'LIST', 'ID', id)) === '');
  }
});

test('CLIENT LIST is complete if the list of another node needs several messages', async () => {
  const named = Array.from({ length: 5 }, () => connect(cluster.nodes[1]!));
  for (const one of named) await one.client('SETNAME', `long${'x'.repeat(600_000)}`);
  const list = String(await connect(cluster.nodes[0]!).client('LIST'));
  assert.equal(list.match(/ name=longx/g)?.length, 5);
  for (const one of named) one.disconnect();
});

test('when the leader is killed, the other nodes publish +switch-master', async () => {
  const leader = await cluster.leader();
  const [follower] = (await cluster.followers()) as [Node];
  const redis = connect(follower);
  await redis.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'cache');
  const messages: string[] = [];
  await redis.on('message', (_, message: string) => messages.push(message)).subscribe('+switch-master');
  await leader.kill();
  await eventually('the message', () =>
    messages.some((one) => one.startsWith(`cache ${host} ${leader.rpcPort} ${host} `)),
  );
});
