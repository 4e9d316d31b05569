import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { embedRedis } from '#embedded';
import { encodeLogEntry, errorTable } from '#protocol';
import {
  type Command,
  CommandType,
  ExpireOnly,
  ExpiryType,
  evictionLevel,
  type Update,
  UpdateType,
} from '#protocol/commands';
import { CacheStateMachine } from '#server';
import { type NodeVersion, RandomWrites, simulateHolderCrash } from '#sim';
import { eventually, freePort, onlyInFullRun, paceLoad, temporaryDirectory } from '#testing';
import { Batches } from '../support/batches.ts';
import { Cluster, clientBin, dcacheBin, http, Node, run } from '../support/harness.ts';
import { Load } from '../support/load.ts';
import { RedisLoad } from '../support/redis-load.ts';
import { buildReleased, type Released, released, whyNotReleased } from '../support/released.ts';
import { RespWire } from '../support/resp-wire.ts';

const addressOf = (node: Node): string => `127.0.0.1:${node.rpcPort}`;
const folder = temporaryDirectory('dcache-upgrade-');

/** The released versions. Each one is built once for all tests. */
const building = new Map<Released, ReturnType<typeof buildReleased>>();
function builtRelease(commit: Released = released[0]): ReturnType<typeof buildReleased> {
  const known = building.get(commit) ?? buildReleased(folder, commit);
  building.set(commit, known);
  return known;
}

async function importReleased(layer: string, name = 'index') {
  return import((await builtRelease()).moduleUrl(layer, name));
}

/** A message of each node reaches a subscriber on each node once, also from a transaction. */
async function publishOnAll(nodes: readonly Node[]): Promise<void> {
  const subscribers = nodes.map(({ rpcPort }) => new RespWire(rpcPort));
  for (const wire of subscribers) await wire.send('SUBSCRIBE', 'versions');
  for (const { rpcPort, name } of nodes) {
    const publisher = new RespWire(rpcPort);
    await publisher.pipeline([
      ['PUBLISH', 'versions', `${name} plain`],
      ['MULTI'],
      ['PUBLISH', 'versions', `${name} queued`],
      ['EXEC'],
    ]);
    publisher.close();
    for (const wire of subscribers)
      for (const kind of ['plain', 'queued']) assert.match(await wire.next(), new RegExp(`${name} ${kind}`));
  }
  for (const wire of subscribers) wire.close();
}

test('a cluster of the released version can be upgraded node by node under load, with its data folders', {
  skip: onlyInFullRun || whyNotReleased(),
}, async () => {
  const nodes: Node[] = [];
  const cluster = new Cluster(nodes);
  let load: Load | undefined;
  let redisLoad: RedisLoad | undefined;
  try {
    const old = await builtRelease();
    for (const name of ['node1', 'node2', 'node3'])
      nodes.push(
        await Node.create(name, [
          '--in-memory=false',
          '--grpc',
          '--resp',
          '--data-dir',
          join(folder, name),
          '--encrypt',
          Buffer.alloc(32, 1).toString('base64'),
        ]),
      );
    for (const node of nodes) node.bin = old.server;
    const [first, ...rest] = nodes as [Node, Node, Node];
    first.start('--bootstrap');
    for (const node of rest) node.start('--join', first.serfAddress);
    await cluster.formed(3);
    const cli = (bin: string, node: Node, ...args: string[]) =>
      run(process.execPath, [bin, '--addr', addressOf(node), ...args]);
    assert.equal((await cli(old.client, first, 'set', 'before', 'kept')).code, 0);

    load = new Load(nodes, 4, 'load', 25);
    redisLoad = await RedisLoad.start(nodes);
    await using near = new Client({ address: nodes.map(addressOf), near: { maxBytes: 1_000_000, level: 'lease' } });
    let count = 0;
    const countOnAll = async (): Promise<void> => {
      await publishOnAll(nodes);
      for (const asked of nodes) {
        const wire = new RespWire(asked.rpcPort);
        const replies = await wire.pipeline([
          ['EVAL', "return redis.call('HINCRBY', KEYS[1], 'n', 1)", '1', 'hash'],
          ...[['MULTI'], ['RPUSH', 'list', 'x'], ['EXEC']],
          ['SWAPDB', '1', '2'],
        ]);
        wire.close();
        count++;
        assert.deepEqual([replies[0], ...replies.slice(3)], [`:${count}\r\n`, `*1\r\n:${count}\r\n`, '+OK\r\n']);
      }
    };
    for (const node of nodes) {
      await countOnAll();
      assert.equal(Buffer.from((await near.get('before'))!).toString(), 'kept');
      const before = load.acknowledged;
      assert.equal(await node.stop(), 0, node.output);
      node.bin = dcacheBin;
      node.start();
      await cluster.formed(3);
      await eventually('writes go on', () => load!.acknowledged > before + 20);
      // In the first round, the released version leads.
      await redisLoad.progress();
      // Now a new version leads members with the old one. It must not write new commands to the log.
      await eventually('it leads', async () => {
        await cli(clientBin, node, 'transfer-leadership', node.name);
        return (await node.status()).role === 'leader';
      });
      await redisLoad.progress();
      const wire = new RespWire(first.rpcPort);
      assert.match(await wire.send('HPERSIST', 'hash', 'FIELDS', '1', 'n'), /:-1/);
      assert.match(await wire.send('CONFIG', 'SET', 'eviction', 'volatile'), /OK/);
      assert.equal(await wire.send('CONFIG', 'SET', 'maxmemory', `${count}00mb`), '+OK\r\n');
      assert.equal(await wire.send('SET', 'large', 'x'.repeat(5_000_000)), '+OK\r\n');
      wire.close();
    }
    await countOnAll();
    await load.stop();
    await redisLoad.stop();
    await redisLoad.check();
    await load.checkEveryRead(nodes);
    await cluster.converged();
    assert.equal((await cli(old.client, first, 'get', 'before')).stdout, 'kept', 'the released client goes on');
    // The log has no new command, so a node can go back.
    await first.stop();
    first.bin = old.server;
    first.start();
    await cluster.formed(3);
    await publishOnAll(nodes);
    await cluster.converged();
  } finally {
    await Promise.all([load?.stop(), redisLoad?.stop(), cluster.destroy()]);
  }
});

test('calls on a busy key keep their order on each node of a mixed cluster', { skip: whyNotReleased() }, async (t) => {
  const [old, current] = [await Node.create('old', []), await Node.create('current', [])];
  const cluster = new Cluster([old, current]);
  t.after(() => cluster.destroy());
  old.bin = (await builtRelease()).server;
  old.start('--bootstrap');
  current.start('--join', old.serfAddress);
  await cluster.formed(2);
  const counts = Array.from({ length: 10 }, (_, at) => at + 1);
  for (const leader of [old, current]) {
    await eventually(`${leader.name} leads`, async () => {
      await run(process.execPath, [clientBin, '--addr', addressOf(leader), 'transfer-leadership', leader.name]);
      return (await leader.status()).role === 'leader';
    });
    for (const node of cluster.nodes) {
      await using client = new Client({ address: addressOf(node), discover: false, timeoutMs: 60_000 });
      const key = `${leader.name}:${node.name}`;
      for (const write of [() => client.increment(key), (n: number) => client.setMany([{ key, value: `${n}` }])]) {
        const reads = counts.map(async (n) => (await Promise.all([write(n), client.getJson(key)]))[1]);
        assert.deepEqual(await Promise.all(reads), counts);
      }
    }
    await cluster.converged();
  }
});

/** Starts a full, evicting cluster of a release. `replace` restarts a node with another program under writes. */
async function startFullCluster(t: TestContext, commit: Released) {
  const old = await builtRelease(commit);
  const cluster = new Cluster([]);
  t.after(() => cluster.destroy());
  for (const name of ['full1', 'full2', 'full3']) {
    const node = await Node.create(name, [
      ...Batches.flags,
      '--eviction=s3fifo',
      '--grpc',
      '--in-memory=false',
      '--data-dir',
      join(folder, `${commit}-${name}`),
    ]);
    node.bin = old.server;
    cluster.nodes.push(
      cluster.nodes[0] ? node.start('--join', cluster.nodes[0].serfAddress) : node.start('--bootstrap'),
    );
  }
  await cluster.formed(3);
  const [first, second, third] = cluster.nodes as [Node, Node, Node];
  const batches = new Batches();
  const replace = async (node: Node, bin: string): Promise<void> => {
    const load = new Load(cluster.nodes, 2, 'load', 25);
    try {
      await node.stop();
      node.bin = bin;
      node.start();
      await cluster.formed(3);
      const before = load.acknowledged;
      await eventually('writes continue', () => load.acknowledged > before + 10);
    } finally {
      await load.stop();
    }
    await batches.run(node, 1);
    await cluster.converged();
  };
  await batches.run(first, 4);
  const lead = (node: Node): Promise<unknown> =>
    eventually(`${node.name} leads`, async () => {
      await run(process.execPath, [clientBin, '--addr', addressOf(node), 'transfer-leadership', node.name]);
      return (await node.status()).role === 'leader';
    });
  return { old, cluster, first, second, third, batches, replace, lead };
}

test('a full cluster of the released version is upgraded and rolled back under writes', {
  skip: whyNotReleased(),
}, async (t) => {
  const { old, cluster, first, batches, replace } = await startFullCluster(t, released[0]);
  for (const node of cluster.nodes) await replace(node, dcacheBin);
  await eventually('the batches are complete', async () => (await batches.lowest(first)) === 100);
  for (const node of cluster.nodes) await replace(node, old.server);
  await eventually('the batches are still complete', async () => (await batches.lowest(first)) === 100);
});

test('the released version opens a data directory that this version has created', {
  skip: whyNotReleased(),
}, async (t) => {
  const node = await Node.create('node1', ['--in-memory=false', '--data-dir', join(folder, 'downgrade')]);
  t.after(() => node.kill());
  await new Cluster([node.start('--bootstrap')]).formed(1);
  await node.set('key', 'kept');
  assert.equal(await node.stop(), 0, node.output);
  node.bin = (await builtRelease()).server;
  await new Cluster([node.start()]).formed(1);
  assert.equal((await node.get('key')).text, 'kept');

  // The released version replaces the snapshot, and this version continues with the new one.
  const snapshots = () => readdirSync(join(folder, 'downgrade', 'raft')).filter((name) => /\.(snap|state)$/.test(name));
  const previous = snapshots().find((name) => name.endsWith('.state'))!;
  const value = 'v'.repeat(800_000);
  for (const key of ['a', 'b', 'c']) await node.set(key, value);
  await eventually('the released version has written a snapshot', () => !snapshots().includes(previous));
  assert.equal(await node.stop(), 0, node.output);
  node.bin = dcacheBin;
  await new Cluster([node.start()]).formed(1);
  assert.equal((await node.get('key')).text, 'kept');
  assert.ok((await node.get('c')).text === value);
  await eventually('one snapshot remains', () => snapshots().length === 1);
});

test('the released version and this one exclude each other from a data folder', {
  skip: onlyInFullRun || whyNotReleased(),
}, async () => {
  const flags = ['--in-memory=false', '--standalone', '--data-dir', join(folder, 'locked')];
  const nodes = [await Node.create('node1', flags), await Node.create('node1', flags)] as const;
  nodes[0].bin = (await builtRelease()).server;
  try {
    for (const [owner, other] of [nodes, [nodes[1], nodes[0]]]) {
      owner.start();
      await new Cluster([owner]).formed(1);
      other.start();
      assert.notEqual(await other.exited(), 0);
      assert.match(other.output, /is in use by process \d+/);
      assert.equal((await owner.set('a', '1')).status, 200);
      await owner.kill();
    }
    nodes[0].start();
    await new Cluster([nodes[0]]).formed(1);
  } finally {
    await Promise.all(nodes.map((node) => node.kill()));
  }
});

test('a log has the same replies, changes and states as in the released version', {
  skip: whyNotReleased(),
}, async () => {
  const old: { CacheStateMachine: typeof CacheStateMachine } = await importReleased('server');
  for (const [seed, eviction] of (['sieve', 's3fifo', 'fifo', 'none', 'none', 'volatile'] as const).entries()) {
    const random = new RandomWrites(seed);
    const replicas = [CacheStateMachine, old.CacheStateMachine].map((Machine) => {
      const machine = new Machine({ maxBytes: seed === 4 ? 15_000 : 50_000, eviction });
      const changes: string[] = [];
      machine.onChange = ({ kind, key, revision, by, isTimed }) =>
        void changes.push(`${kind} ${key} ${revision} ${by} ${isTimed}`);
      return { machine, changes };
    });
    for (let index = 1; index <= 3_000; index++) {
      const commands = [random.command(), random.command()];
      if (index === 1_500) commands.push({ type: CommandType.raise, level: evictionLevel });
      if (index > 2_000 && index % 20 === 0)
        commands.push({ type: CommandType.touch, keys: [], missedBytes: index % 200 < 100 ? 4_000 : -6_000 });
      const data = encodeLogEntry({ stampMs: 5 * index, commands });
      const [now, before] = replicas.map(({ machine, changes }) => [
        machine.apply({ index, data }),
        changes.splice(0),
        machine.stateHash(),
      ]);
      assert.deepEqual(now, before, `${eviction}, entry ${index}`);
    }
  }
});

test('changes of large values have the same replies and states as in the released version', {
  skip: whyNotReleased(),
}, async () => {
  const old: { CacheStateMachine: typeof CacheStateMachine } = await importReleased('server');
  const noise = Uint8Array.from({ length: 400_000 }, (_, at) => Math.imul(at, 0x9e3779b1) >>> 24);
  for (const [seed, eviction] of (['sieve', 's3fifo', 'fifo', 'none'] as const).entries()) {
    const random = new SeededRandom(seed);
    const below = (max: number): number => Math.floor(random.next() * max);
    const anyKey = (): Uint8Array => noise.subarray(0, [1, 2, 3, 50, 400][below(5)]);
    const change = (): Update => {
      const [bytes, maxBytes] = [noise.subarray(7, 7 + below(30_000)), 500_000];
      const updates: Update[] = [
        { type: UpdateType.append, bytes, maxBytes },
        { type: UpdateType.setRange, bytes, maxBytes, offset: below(400_000) },
        { type: UpdateType.expire, expiry: { type: ExpiryType.after, ms: 1 + below(500) }, only: ExpireOnly.always },
        { type: UpdateType.move, to: anyKey(), isCareful: false, ...(below(3) === 0 && { keeps: true }) },
      ];
      return updates[below(4)]!;
    };
    const machines = [CacheStateMachine, old.CacheStateMachine].map(
      (Machine) => new Machine({ maxBytes: 900_000, eviction }),
    );
    for (let index = 1; index <= 300; index++) {
      const value = noise.subarray(0, [3_000, 9_000, 300_000][below(3)]! + below(9));
      const command: Command =
        below(4) === 0
          ? { type: CommandType.set, key: anyKey(), value, ttlMs: 0, flags: [0, 3, 0x100][below(3)]! }
          : { type: CommandType.update, key: anyKey(), update: change() };
      const data = encodeLogEntry({ stampMs: 5 * index, commands: [command] });
      const [now, before] = machines.map((one) => [one.apply({ index, data }), index % 5 === 0 && one.stateHash()]);
      assert.deepEqual(now, before, `${eviction}, entry ${index}`);
    }
  }
});

const prefix = '\xff\xfedb\xfe\xff';
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

for (const place of ['log', 'snapshot'])
  test(`this version opens a ${place} that commands have damaged in version 0.2.0`, {
    skip: onlyInFullRun || whyNotReleased(),
  }, async () => {
    const node = await Node.create('node1', [
      '--in-memory=false',
      '--grpc',
      '--resp',
      '--data-dir',
      join(folder, `damaged-${place}`),
    ]);
    const long = 'k'.repeat(70_000);
    let wire: RespWire | undefined;
    const send = async (...commands: (string | Buffer)[][]): Promise<string[]> => {
      wire = new RespWire(node.rpcPort);
      const replies: string[] = [];
      for (const command of commands) replies.push(await wire.send(...command));
      wire.close();
      return replies;
    };
    try {
      node.bin = (await builtRelease(released.at(-4))).server;
      node.start('--standalone');
      await new Cluster([node]).formed(1);
      await send(
        ['SELECT', '2'],
        ['SET', 'x', 'own'],
        ['SELECT', '1'],
        ['SET', bytes(`${prefix}\x00\x02x`), 'other'],
        ['SWAPDB', '0', '1'],
      );
      await send(
        ['RPUSH', 'list', 'a', 'b'],
        ['BLMOVE', 'list', long, 'LEFT', 'LEFT', '1'],
        ['SET', bytes(`${prefix}\x02`), 'marker'],
      );
      if (place === 'snapshot') {
        // A snapshot is due after 64 MiB.
        await send(...Array.from({ length: 70 }, () => ['SET', 'filler', 'x'.repeat(1_000_000)]));
        await eventually('there is a snapshot', async () =>
          /^raft_snapshots_written_total [1-9]/m.test((await http(node.rpcPort, 'GET', '/-/metrics')).text),
        );
      }
      // The script depends on the revision of the key, so every earlier entry must be applied as it was.
      await send(['SET', 'last', '1'], ['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'last']);
      // Each of these stops that version.
      const fatal =
        place === 'log'
          ? ['ZREMRANGEBYSCORE', 'z', '0x0p2000', 'inf']
          : ['BLMOVE', 'other', 'k'.repeat(1_500_000), 'LEFT', 'LEFT', '1'];
      await send(['RPUSH', 'other', 'a'], fatal);
      assert.notEqual(await node.exited(), 0);

      node.bin = dcacheBin;
      node.start('--standalone');
      await new Cluster([node]).formed(1);
      const reads = [
        ['GET', 'last'],
        ['LPOP', 'list'],
        ['LINDEX', long, '0'],
        ['GET', bytes(`${prefix}\x02`)],
        ['SELECT', '2'],
        ['GET', 'x'],
      ];
      assert.deepEqual(
        (await send(...reads)).map((reply) => reply.split('\r\n').at(-2)),
        ['2', 'b', 'a', 'marker', '+OK', 'own'],
      );
      assert.deepEqual((await send(['MULTI'], ['SET', 'a', '1'], ['EXEC'], ['GET', 'a'], ['DEL', long])).slice(3), [
        '$1\r\n1\r\n',
        ':1\r\n',
      ]);
      if (place === 'log')
        assert.match(node.output, /skipped a write of the key \\"z\\" in database 0 in log entry \d+/);
      assert.match(node.output, /skipped the entry with revision \d+ of the key \\"x\\" in database 2/);
      if (place === 'snapshot') assert.match(node.output, /\(70000 bytes\) in database 0 exceeds the limit/);
    } finally {
      await node.kill();
    }
  });

test('version 0.13.0 is refused with the way to upgrade it', {
  skip: onlyInFullRun || whyNotReleased(),
}, async () => {
  const cluster = await Cluster.start(1);
  const [first] = cluster.nodes as [Node];
  const old = await Node.create('old');
  try {
    old.bin = (await builtRelease(released.at(-15))).server;
    old.start('--join', first.serfAddress);
    await eventually('it is refused', () =>
      /old runs a version before 0\.14\.0; upgrade every node to 0\.14\.0 first/.test(first.output),
    );
    assert.equal((await first.set('a', '1')).status, 200);
  } finally {
    await old.kill();
    await cluster.destroy();
  }
});

test('the released client classifies the errors of this version', { skip: whyNotReleased() }, async (t) => {
  // The client classifies an error by this code, so it must know every code.
  assert.deepEqual(errorTable, (await importReleased('protocol')).errorTable);

  const cluster = await Cluster.start(2, [
    '--max-bytes',
    '1mb',
    '--max-value-bytes',
    '400kb',
    '--eviction',
    'none',
    '--request-timeout',
    '3s',
  ]);
  t.after(() => cluster.destroy());
  const address = addressOf(cluster.nodes[0]!);
  await using client: Client = new (await importReleased('client')).Client({
    address,
    discover: false,
    timeoutMs: 60_000,
  });
  await client.set('text', 'a');
  await assert.rejects(client.set('text', 'b', { ifAbsent: true }), { code: 'precondition-failed' });
  await assert.rejects(client.increment('text'), { code: 'precondition-failed' });
  for (const bytes of [500_000, 20_000_000])
    await assert.rejects(client.set('large', Buffer.alloc(bytes)), { code: 'too-large' });
  for (const key of ['a', 'b']) await client.set(key, Buffer.alloc(400_000));
  await assert.rejects(client.set('c', Buffer.alloc(400_000)), { code: 'full' });
  await cluster.nodes[1]!.kill();
  await eventually('the client reports the missing leader', () =>
    client.get('text', { timeoutMs: 4_000 }).then(
      () => false,
      ({ code, reason }) => code === 'unavailable' && reason === 'no-leader',
    ),
  );
});

test('the released client shows the status of an embedded node with a secret', { skip: whyNotReleased() }, async () => {
  const secret = 'the-secret-of-this-cluster';
  const { client } = await builtRelease(released[0]);
  const ports = { listen: `127.0.0.1:${await freePort()}`, streamPort: await freePort() };
  await using redis = await embedRedis({ secret, http: true, ...ports });
  const flags = ['--addr', `127.0.0.1:${redis.port}`, '--token', secret, '--timeout', '60s'];
  const { code, stdout, stderr } = await run(process.execPath, [client, ...flags, 'status']);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /leader/i);
});

test('processes of the released version and this one share a directory, whichever of them hosts the node', {
  skip: whyNotReleased(),
}, async (t) => {
  const report = 'console.log(process.env.REDIS_PORT, process.env.REDIS_PASSWORD); process.stdin.resume()';
  const start = async (bin: string) => {
    const flags = ['--data-dir', join(folder, 'shared'), '--drain=0'];
    const child = spawn(process.execPath, [bin, 'run', ...flags, '--', process.execPath, '-e', report]);
    t.after(() => child.kill('SIGKILL'));
    const line = await eventually('an instance serves', () => child.stdout.read() ?? undefined);
    const [port, password] = String(line).trim().split(' ');
    const send = async (...commands: string[][]): Promise<string> => {
      const wire = new RespWire(Number(port));
      return (await wire.pipeline(commands).finally(() => wire.close())).join('');
    };
    const stop = (): Promise<unknown> => once(child.stdin.end() && child, 'exit');
    return { send, stop, increment: () => send(['AUTH', password!], ['INCR', 'n']) };
  };
  const { server: releasedBin } = await builtRelease();
  const [oldHost, oldRelay] = [await start(releasedBin), await start(releasedBin)];
  const newer = await start(dcacheBin);
  assert.equal(await newer.increment(), '+OK\r\n:1\r\n');
  await oldRelay.stop();
  await oldHost.stop();
  assert.equal(await newer.increment(), '+OK\r\n:2\r\n');
  assert.match(await newer.send(['PING']), /^-NOAUTH/);
  const older = await start(releasedBin);
  assert.equal(await older.increment(), '+OK\r\n:3\r\n');
});

test('instances of the released version with discovery are replaced one by one under writes', {
  skip: onlyInFullRun || whyNotReleased(),
}, async (t) => {
  const flags = [
    '--backup',
    pathToFileURL(join(folder, 'backup')).href,
    '--discovery',
    'backup',
    '--listen',
    '127.0.0.1:0',
  ];
  const application = [process.execPath, '-e', 'console.log(process.env.REDIS_URL); process.stdin.resume()'];
  const acknowledged: string[] = [];
  let log = '';
  const start = async (bin: string) => {
    const env = { ...process.env, DCACHE_SECRET: 'the-secret-of-this-cluster' };
    const child = spawn(process.execPath, [bin, 'run', ...flags, '--', ...application], { env });
    t.after(() => child.kill('SIGKILL'));
    child.stderr.on('data', (text) => (log += text));
    const url = await eventually('an instance serves', () => child.stdout.read() ?? undefined);
    const client = new Redis(String(url).trim()).on('error', () => {});
    let isStopping = false;
    t.after(() => {
      isStopping = true;
      client.disconnect();
    });
    const writing = (async () => {
      for (let n = 0; !isStopping; n++) {
        await client.sadd('written', `${child.pid} ${n}`);
        acknowledged.push(`${child.pid} ${n}`);
        await paceLoad();
      }
    })();
    const stopWriting = (): Promise<void> => {
      isStopping = true;
      return writing;
    };
    return { child, client, stopWriting };
  };
  const { server } = await builtRelease();
  const instances = [await start(server), await start(server)];
  // The first new instance is rolled back.
  for (const bin of [dcacheBin, server, dcacheBin, dcacheBin]) {
    instances.push(await start(bin));
    const { child, client, stopWriting } = instances.splice(bin === server ? 1 : 0, 1)[0]!;
    await stopWriting();
    client.disconnect();
    child.kill('SIGTERM');
    await once(child, 'exit');
  }
  await Promise.all(instances.map(({ stopWriting }) => stopWriting()));
  for (const { client } of instances) assert.deepEqual((await client.smembers('written')).sort(), acknowledged.sort());
  assert.doesNotMatch(log, /handover|fail(s|ing)? over|standby/);
});

test('read leases stay safe with the released version as leader, follower or holder', {
  skip: whyNotReleased(),
}, async () => {
  // The gossip agents of both versions share one simulated network, so they must have the same class.
  const pool = new URL('platform/pool.ts', import.meta.resolve('#sim'));
  writeFileSync(new URL((await builtRelease()).moduleUrl('sim', 'platform/pool')), `export * from '${pool.href}';`);
  const old: NodeVersion = {
    ...(await importReleased('raft')),
    ...(await importReleased('server', 'simulation')),
    ...(await importReleased('sim', 'platform/simulated-node')),
    ...(await importReleased('sim', 'platform/ask')),
  };
  for (const ids of [[], [1], [2], [3], [1, 2], [2, 3]])
    for (const restartsAs of [undefined, old]) {
      const versions = Object.fromEntries(ids.map((id) => [id, old]));
      const { hasStaleRead } = await simulateHolderCrash({ versions, restartsAs });
      assert.ok(!hasStaleRead, `released nodes: [${ids}]; the holder restarts as released: ${restartsAs === old}`);
    }
});
