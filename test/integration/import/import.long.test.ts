/** `dcache-client import` with real servers. `NEW_REDIS_SERVER` and `VALKEY_SERVER` name further programs to import from. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { after, before, beforeEach, describe, type TestContext, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { eventually, freePort, onlyInFullRun, TestCa, temporaryDirectory } from '#testing';
import { newRedis } from '../../fuzz/newer.ts';
import { Cluster, clientBin, type Node, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { Link } from './import-links.ts';
import { contentOf, fill, Importer } from './import-sources.ts';

const programs = { 'the installed Redis': 'redis-server', 'Redis 8': newRedis(), Valkey: process.env['VALKEY_SERVER'] };

describe('an import', { skip: noRedis }, () => {
  const folder = temporaryDirectory('dcache-import-');
  let cluster: Cluster;
  let ours: Redis;

  before(async () => {
    cluster = await Cluster.start(1, ['--grpc', '--resp', '--max-value-bytes', '1mb', '--default-ttl', '1d']);
    ours = new Redis(cluster.nodes[0]!.rpcPort);
  });

  beforeEach(() => Promise.all([ours.flushall(), ours.function('FLUSH'), ours.config('SET', 'maxmemory', '256mb')]));

  after(async () => {
    ours?.disconnect();
    await cluster?.destroy();
  });

  function start(t: TestContext, ...args: string[]): Importer {
    const importer = new Importer(['--addr', `127.0.0.1:${cluster.nodes[0]!.rpcPort}`, ...args]);
    t.after(() => importer.signal('SIGKILL'));
    return importer;
  }

  async function ends(importer: Importer, expected: number, signal?: NodeJS.Signals): Promise<string> {
    const { code, text } = await importer.end(signal);
    assert.equal(code, expected, text);
    return text;
  }

  async function source(t: TestContext, flags: readonly string[] = [], program?: string) {
    const engine = await RedisEngine.start(1, flags, program);
    const theirs = new Redis(engine.nodes[0]!.port, { enableReadyCheck: false }).on('error', () => {});
    t.after(() => [theirs.disconnect(), engine.stop()]);
    return { engine, theirs };
  }

  /** Returns the URL of a server that changes the replies of `engine`. */
  async function proxy(t: TestContext, engine: RedisEngine, change: (text: string) => string): Promise<string> {
    const server = createServer((client) => {
      const far = connect(engine.nodes[0]!.port, '127.0.0.1').setEncoding('latin1');
      far.on('data', (text: string) => client.write(change(text), 'latin1')).on('error', () => {});
      client.on('error', () => {}).pipe(far);
    }).listen(0, '127.0.0.1');
    t.after(() => server.close());
    await once(server, 'listening');
    return `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  const has = (key: string, value: string | null): Promise<unknown> =>
    eventually(`${key} is ${value}`, async () => (await ours.get(key)) === value);

  for (const [name, program] of Object.entries(programs))
    test(`takes the file, the payloads and the running server of ${name}`, {
      skip: (name !== 'Valkey' && onlyInFullRun) || (!program && 'it is missing'),
    }, async (t) => {
      const { engine, theirs } = await source(t, [], program);
      await fill(theirs);
      await theirs.save();
      const content = await contentOf(theirs);
      assert.equal(Object.keys(content).length, 22);

      const plan = JSON.parse(await ends(start(t, engine.file, '--dry-run', '--json'), 0));
      assert.deepEqual([plan.keys, plan.libraries, await ours.dbsize()], [22, 1, 0]);
      assert.match(await ends(start(t, engine.file), 0), /^imported 22 keys and 1 function library/);
      assert.deepEqual(await contentOf(ours), content);
      assert.equal(await ours.fcall('answer', 0), 42);
      const share = plan.neededBytes / Number(/used_memory:(\d+)/.exec(await ours.info('memory'))![1]);
      assert.ok(share > 0.8 && share < 1.3, `the estimate is ${share} times the memory`);

      for (const key of await theirs.keysBuffer('*:[015]')) {
        await ours.restore(
          key,
          Math.max(0, await theirs.pexpiretime(key)),
          await theirs.dumpBuffer(key),
          'REPLACE',
          'ABSTTL',
        );
        if ((await theirs.pttl(key)) < 0) await ours.persist(key);
      }
      assert.deepEqual(await contentOf(ours), content);

      const importer = start(t, engine.url, '--follow', '--replace');
      await importer.says(/all keys are copied/);
      await theirs.pipeline().xack('stream:5', 'group', '1-1').rename('set:1', 'renamed').set('number', 'next').exec();
      await has('number', 'next');
      assert.match(await ends(importer, 0, 'SIGINT'), /compared 22 keys: both sides are equal/);
      assert.doesNotMatch(importer.stderr, /does not accept replicas/);
      assert.deepEqual(await contentOf(ours), await contentOf(theirs));
    });

  test('lists what it leaves out, and imports the rest', async (t) => {
    const { engine, theirs } = await source(t, ['--databases', '20'], newRedis());
    const large = 'x'.repeat(1_048_577);
    await theirs.mset('good', '1', '', 'empty', 'large\n', large);
    await theirs.rpush('partly', ...Array.from({ length: 9_000 }, String), large);
    await Promise.allSettled([
      theirs.call('VADD', 'vectors', 'VALUES', 1, 1, 'a'),
      theirs.call('ARSET', 'array', 3, 'x', 7),
    ]);
    const foreign = await theirs.exists('vectors', 'array');
    await theirs.pipeline().select(16).set('beyond', '1').select(0).save().exec();
    for (const args of [
      [engine.file, '--dry-run'],
      [engine.url, '--dry-run'],
      [engine.file],
      [engine.url, '--replace'],
    ]) {
      const text = await ends(start(t, ...args), 7);
      assert.match(text, new RegExp(`import(ed)? 1 key .*skip(ped)?: ${4 + foreign} keys`, 's'));
      assert.match(text, /db 0 "large\\n": the value has 1048577 bytes.*--max-value-bytes/);
      for (const line of [/db 0 partly: /, /db 0 : the key is empty/, /db 16 beyond: only databases/])
        assert.match(text, line);
      if (foreign > 0) assert.match(text, /vectors: it is a value of the module type vectorset/);
      assert.deepEqual(await ours.keys('*'), args.includes('--dry-run') ? [] : ['good']);
    }
  });

  test('fails if it leaves out a part of a key', async (t) => {
    const { engine, theirs } = await source(t);
    for (const key of ['whole', 'deleted']) {
      await theirs.eval("for at = 1, 4 do redis.call('XADD', KEYS[1], at, 'f', string.rep('x', 400000)) end", 1, key);
      await theirs.xgroup('CREATE', key, 'g', '0');
      await theirs.xreadgroup('GROUP', 'g', 'c', 'STREAMS', key, '>');
    }
    await theirs.pipeline().xack('whole', 'g', '2-0').xdel('whole', '2-0').xdel('deleted', '2-0').save().exec();
    assert.match(await ends(start(t, engine.file, '--dry-run'), 7), /db 0 deleted: .* no longer pending/);
    assert.match(
      await ends(start(t, engine.file), 7),
      /partially imported: 1 key\n {2}db 0 deleted: .* no longer pending/,
    );

    const importer = start(t, engine.url, '--follow', '--replace', '--no-sync');
    await importer.says(/all keys are copied/);
    await theirs.xack('deleted', 'g', '2-0');
    await ends(importer, 0, 'SIGINT');

    await theirs.pipeline().flushall().set('twice', '1').save().exec();
    assert.match(
      await ends(start(t, engine.file, engine.file, '--replace'), 7),
      /db 0 twice: it occurs in several files/,
    );
  });

  test('fails if it leaves out functions, indexes or the state of a module', async (t) => {
    const { engine, theirs } = await source(t, ['--rdbchecksum', 'no']);
    await theirs.pipeline().acl('SETUSER', 'mover', 'on', '>p', '~*', '+@all', '-function').save().exec();
    const url = engine.url.replace('//', '//mover:p@');
    await ends(start(t, url), 0);
    const importer = start(t, url, '--follow', '--no-sync');
    await importer.says(/all keys are copied/);
    await theirs.function('LOAD', "#!lua name=library\nredis.register_function('answer', function() return 42 end)");
    assert.match(await ends(importer, 7, 'SIGINT'), /problem: cannot read functions/);

    const [bytes, file] = [readFileSync(engine.file), join(folder, 'module.rdb')];
    writeFileSync(file, Buffer.concat([bytes.subarray(0, 9), Buffer.of(0xf7, 1, 0), bytes.subarray(9)]));
    assert.match(await ends(start(t, file), 7), /problem: auxiliary data of module/);

    const searching = await proxy(t, engine, (text) => text.replace(/^-ERR unknown command .FT.*/, '*1\r\n+books'));
    assert.match(await ends(start(t, searching), 7), /problem: skipped the index "books"/);
  });

  test('says which databases it has filled', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.select(2);
    await theirs.set('a', '1');
    const url = await proxy(t, engine, (text) => text);
    assert.match(await ends(start(t, url), 0), /note: the keys are in database 2; .* --env 'REDIS_URL=\{url\}\/2'/);
  });

  test('finds the keys of a source whose INFO names no database', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.set('a', '1');
    const url = await proxy(t, engine, (text) => text.replace('db0:keys', 'xx0:keys'));
    assert.match(await ends(start(t, url), 0), /note: .* only database 0 is imported/);
    assert.equal(await ours.get('a'), '1');
  });

  test('reads an unchanged source twice, and notices a write to a key that it has already compared', async (t) => {
    const { engine, theirs } = await source(t);
    const link = await Link.to(engine.nodes[0]!.port);
    t.after(() => link.close());
    await theirs.set('watched', '1');
    for (const isWriting of [false, true]) {
      let readCount = 0;
      let writeCount = 0;
      link.onRequest = async (text) => {
        if (/DUMP\r\n\$7\r\nwatched/.test(text)) readCount++;
        else if (isWriting && readCount === 2 && writeCount++ === 0) await theirs.set('watched', '2');
        return 'pass' as const;
      };
      const text = await ends(start(t, `redis://${link.address}`, '--replace'), isWriting ? 7 : 0);
      assert.equal(/the source changed during the comparison/.test(text), isWriting, text);
      assert.equal(readCount, isWriting ? 3 : 2);
    }
  });

  test('keeps the keys of the cluster unless it is told otherwise, also if a file is damaged', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.pipeline().set('a', 'theirs').save().exec();
    await ours.mset('a', 'ours', 'b', 'ours');
    assert.match(await ends(start(t, engine.file), 4), /has 2 keys; use --replace/);
    const damaged = join(folder, 'damaged.rdb');
    writeFileSync(damaged, readFileSync(engine.file, 'latin1').replace('theirs', 'Theirs'), 'latin1');
    assert.match(await ends(start(t, engine.file, damaged, '--replace'), 1), /damaged.rdb .*checksum mismatch/);
    assert.match(await ends(start(t, join(folder, 'none'), '--replace'), 1), /none cannot be read/);
    await ends(start(t, `redis://127.0.0.1:${await freePort()}`, '--replace'), 5);
    assert.match(
      await ends(start(t, `redis://127.0.0.1:${cluster.nodes[0]!.rpcPort}`, '--replace'), 1),
      /cannot use --replace: .* may belong to the target cluster/,
    );
    assert.match(await ends(start(t, engine.file, '--replace', '--addr', engine.url.slice(8)), 1), /not a dcache node/);
    for (const url of ['redis://:secret@/x', 'redis+tls://:secret@127.0.0.1'])
      assert.doesNotMatch(await ends(start(t, url), 2), /secret/);
    assert.deepEqual(await ours.mget('a', 'b'), ['ours', 'ours']);

    const args = [clientBin, 'import', '-', '--merge', '--addr', `127.0.0.1:${cluster.nodes[0]!.rpcPort}`];
    assert.equal((await run(process.execPath, args, { input: readFileSync(engine.file) })).code, 0);
    assert.deepEqual(await ours.mget('a', 'b'), ['theirs', 'ours']);
  });

  test('fails if the cluster has too little memory', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.eval("for at = 1, 600 do redis.call('SET', at, string.rep('x', 20000)) end", 0);
    await theirs.save();
    await ours.config('SET', 'maxmemory', '8mb');
    assert.match(await ends(start(t, engine.file, '--dry-run'), 7), /about 11.5 MiB.*only 8.0 MiB/s);
    assert.match(await ends(start(t, engine.file), 7), /evicted \d+ keys/);
  });

  test('deletes nothing for a copy that cannot fit, or beyond the database of its URL', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.eval("for at = 1, 100 do redis.call('SET', at, string.rep('x', 20000)) end", 0);
    await Promise.all([theirs.save(), ours.set('own', 'v')]);
    assert.match(await ends(start(t, `${engine.url}/3`, '--replace'), 4), /also delete 1 key in database 0/);
    const [, policy] = (await ours.config('GET', 'maxmemory-policy')) as string[];
    t.after(() => ours.config('SET', 'maxmemory-policy', policy!));
    await ours.config('SET', 'maxmemory', '1mb', 'maxmemory-policy', 'noeviction');
    for (const from of [engine.url, engine.file])
      assert.match(await ends(start(t, from, '--replace'), 1), /needs about 1.9 MiB/);
    assert.deepEqual(await ours.keys('*'), ['own']);
  });

  const forbidden = (...names: string[]): string[] => names.flatMap((name) => ['--rename-command', name, '']);
  for (const [way, flags, told] of [
    ['as a replica', ['--repl-diskless-sync', 'no'], /^(?!.*following with)/s],
    ['with tracking', forbidden('PSYNC', 'SYNC', 'CONFIG', 'REPLCONF'), /does not report changes to consumer groups/],
    ['with SCAN', forbidden('PSYNC', 'SYNC', 'CONFIG', 'CLIENT', 'PEXPIRETIME'), /with SCAN only/],
  ] as const)
    test(`follows ${way}, also through a restart of the source`, async (t) => {
      const { engine, theirs } = await source(t, flags);
      await theirs.pipeline().mset('a', '1', 'b', '1').set('c', '1', 'EX', 900).xadd('s', '1-1', 'f', 'v').exec();
      const importer = start(t, engine.url, '--follow');
      await importer.says(/lag \d+\.\d s, 4 keys/);
      assert.match(importer.stderr, told);
      await theirs.pipeline().del('b').set('a', '2').exec();
      await Promise.all([has('a', '2'), has('b', null)]);

      // These changes happen while the import does not listen.
      importer.signal('SIGSTOP');
      await theirs.save();
      engine.nodes[0]!.child.kill('SIGKILL');
      await eventually('it has ended', () => engine.nodes[0]!.child.signalCode !== null);
      await engine.restart(0);
      await theirs.pipeline().del('a').set('d', '1').exec();
      importer.signal('SIGCONT');
      await Promise.all([has('a', null), has('d', '1')]);

      await theirs.pipeline().flushdb().set('e', '1', 'EX', 900).xadd('s', '2-1', 'f', 'v').exec();
      await Promise.all([has('d', null), has('e', '1')]);
      await theirs.pipeline().xgroup('CREATE', 's', 'g', '0').xreadgroup('GROUP', 'g', 'c', 'STREAMS', 's', '>').exec();
      assert.match(await ends(importer, 0, 'SIGINT'), /compared 2 keys: both sides are equal/);
      assert.match(importer.stdout, /note: \S+ restarted/);
      assert.equal((await ours.xpending('s', 'g'))[0], 1);
    });

  test('continues as a replica without a new file, and keeps what clients write to the cluster', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.mset('changed', '1', 'deleted', '1', 'later', '1', 'retyped', '');
    const importer = start(t, engine.url, '--follow');
    await importer.says(/all keys are copied/);
    await ours.pipeline().set('changed', '2').del('deleted').set('new', '1').expire('later', 900).exec();
    await ours.multi().del('retyped').rpush('retyped', '').exec();
    await theirs.pipeline().client('KILL', 'TYPE', 'REPLICA').set('next', '1').exec();
    await has('next', '1');
    assert.match(await theirs.info('stats'), /sync_full:1\r\nsync_partial_ok:1/);
    const text = await ends(importer, 7, 'SIGTERM');
    for (const line of [
      'changed: its value differs',
      'deleted: it is missing',
      'new: it exists only in dcache',
      'later: its expiry',
      'retyped: its value differs',
    ])
      assert.ok(text.includes(line), text);
    assert.deepEqual(await ours.mget('changed', 'deleted', 'new'), ['2', null, '1']);
  });

  test('keeps the copy if the source restarts without its data', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.set('a', '1');
    const importer = start(t, engine.url, '--follow', '--no-sync');
    await importer.says(/all keys are copied/);
    engine.nodes[0]!.child.kill('SIGKILL');
    await importer.says(/reconnecting to the source/);
    await engine.restart(0);
    assert.match(await ends(importer, 4), /restarted with 0 keys/);
    assert.equal(await ours.get('a'), '1');
  });

  test('follows a cluster through a moving slot and a failover', { skip: onlyInFullRun }, async (t) => {
    const engine = await RedisEngine.start(3);
    const theirs = new Redis.Cluster([{ port: engine.nodes[2]!.port }]).on('error', () => {});
    t.after(() => [theirs.disconnect(), engine.stop()]);
    await Promise.all(Array.from({ length: 300 }, (_, at) => theirs.set(`key:${at}`, '1')));
    await theirs.mset('{b}1', '1', '{b}2', '1');
    const importer = start(t, `redis://127.0.0.1:${engine.nodes[4]!.port}`, '--follow');
    await importer.says(/302 keys/);

    // The first primary has the slot of the tag, 3300.
    const [from, to] = [engine.nodes[0]!, engine.nodes[1]!];
    const [fromId, toId] = await Promise.all(
      [from, to].map(async ({ wire }) => (await wire.send('CLUSTER', 'MYID')).split('\r\n')[1]!),
    );
    await to.wire.send('CLUSTER', 'SETSLOT', '3300', 'IMPORTING', fromId!);
    await from.wire.send('CLUSTER', 'SETSLOT', '3300', 'MIGRATING', toId!);
    assert.equal(await from.wire.send('MIGRATE', '127.0.0.1', `${to.port}`, '{b}1', '0', '60000'), '+OK\r\n');
    await theirs.set('{b}1', '2');
    await has('{b}1', '2');
    await from.wire.send('MIGRATE', '127.0.0.1', `${to.port}`, '{b}2', '0', '60000');
    for (const { wire } of [to, from]) await wire.send('CLUSTER', 'SETSLOT', '3300', 'NODE', toId!);
    await engine.settled();

    await eventually('a replica has become a primary', async () =>
      /should send CLUSTER FAILOVER to a/.test(await engine.nodes[5]!.wire.send('CLUSTER', 'FAILOVER', 'TAKEOVER')),
    );
    // Redis loses the writes that the former primary accepts until it learns of the failover.
    await engine.settled();
    await importer.says(/reconnected to the source/);
    await Promise.all(Array.from({ length: 300 }, (_, at) => theirs.del(`key:${at}`)));
    await eventually('two keys are left', async () => (await ours.dbsize()) === 2);
    assert.match(await ends(importer, 0, 'SIGINT'), /compared 2 keys: both sides are equal/);
  });

  test('reads gzip, and names other formats with the next step', async (t) => {
    const { engine, theirs } = await source(t, ['--appendonly', 'yes']);
    await theirs.pipeline().set('a', '1').save().exec();
    const [bytes, file] = [readFileSync(engine.file), join(folder, 'dump.rdb.gz')];
    const tar = Buffer.concat([Buffer.alloc(257), Buffer.from('ustar')]);
    writeFileSync(file, gzipSync(bytes));
    assert.match(await ends(start(t, file), 0), /compared 1 key: both sides are equal/);
    for (const [content, message] of [
      [gzipSync(bytes).subarray(0, -9), /gzip data is corrupt/],
      [
        Buffer.concat([gzipSync(bytes), Buffer.alloc(512), gzipSync(bytes)]),
        /unexpected data after the RDB end marker/,
      ],
      [gzipSync(tar), /tar archive; unpack it with "tar xf"/],
      [Buffer.from('28b52ffd00', 'hex'), /compressed with zstd/],
      ['*2\r\n$6\r\nSELECT\r\n', /append-only file \(AOF\); load the append-only files into Redis/],
    ] as const) {
      writeFileSync(file, content);
      assert.match(await ends(start(t, file, '--replace'), 1), message);
    }
    const aof = join(engine.file, '..', 'appendonlydir');
    assert.match(await ends(start(t, aof, '--dry-run'), 1), /directory with append-only files/);
    assert.match(await ends(start(t, join(aof, 'appendonly.aof.1.base.rdb'), '--merge'), 7), /only the base/);
  });

  test('lists a key of a file that it cannot read, and takes streams with either form of a size', async (t) => {
    const { engine, theirs } = await source(t, ['--rdbchecksum', 'no', '--rdbcompression', 'no'], newRedis());
    await theirs.pipeline().hset('broken', 'field', 'v').xadd('stream', '1', 'f', 'x'.repeat(16_378)).save().exec();
    writeFileSync(engine.file, readFileSync(engine.file, 'latin1').replace('\x85field', '\xf9field'), 'latin1');
    assert.match(await ends(start(t, engine.file), 7), /imported 1 key.*db 0 broken: it cannot be read/s);
    assert.deepEqual(await ours.xrange('stream', '-', '+'), await theirs.xrange('stream', '-', '+'));
  });

  for (const [name, program] of Object.entries(programs))
    test(`the way back: ${name} reads streams at the sizes where the forms differ`, {
      skip: !program && 'it is missing',
    }, async (t) => {
      const { theirs } = await source(t, [], program);
      await Promise.all([16_377, 16_378, 16_379].map((size) => ours.xadd('s', `${size}`, 'f', 'x'.repeat(size))));
      // A server shows its own form in its payloads.
      await theirs.config('SET', 'rdbcompression', 'no');
      await theirs.xadd('own', '1', 'f', 'x'.repeat(16_378));
      const isShort = (await theirs.dumpBuffer('own')).includes('xx\x7f\xff', 0, 'latin1');
      t.after(() => ours.config('SET', 'dump-stream-version', '7'));
      if (isShort) await ours.config('SET', 'dump-stream-version', '8');
      await theirs.restore('s', 0, await ours.dumpBuffer('s'));
      assert.deepEqual(await theirs.xrevrange('s', '+', '-'), await ours.xrevrange('s', '+', '-'));

      const file = join(folder, 'back.rdb');
      assert.equal((await run('redis-cli', ['-p', `${cluster.nodes[0]!.rpcPort}`, '--rdb', file])).code, 0);
      const { theirs: loaded } = await source(t, ['--dir', folder, '--dbfilename', 'back.rdb'], program);
      await eventually('the file is loaded', () => loaded.dbsize());
      assert.deepEqual(await loaded.xrange('s', '-', '+'), await ours.xrange('s', '-', '+'));
    });

  test('finds the keys that a new node of a cluster has taken from an open slot, and the functions of each node', {
    skip: onlyInFullRun,
  }, async (t) => {
    const flags = async (): Promise<string[]> => ['--cluster-enabled', 'yes', '--cluster-port', `${await freePort()}`];
    const [fromFlags, toFlags] = [await flags(), await flags()];
    const [{ engine, theirs: from }, { engine: other, theirs: to }] = [
      await source(t, fromFlags),
      await source(t, toFlags),
    ];
    await from.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
    await to.call('CLUSTER', 'MEET', '127.0.0.1', engine.nodes[0]!.port, fromFlags[3]!);
    const [fromId, toId] = [await from.cluster('MYID'), await to.cluster('MYID')];
    await eventually('the cluster works', () => from.mset('{b}1', '1', '{b}2', '2'));
    await eventually(
      'they know each other',
      async () => (await to.call('CLUSTER', 'SETSLOT', 3_300, 'IMPORTING', fromId)) ?? undefined,
    );
    await eventually(
      'it has moved',
      async () => (await from.call('MIGRATE', '127.0.0.1', other.nodes[0]!.port, '{b}1', 0, 60_000)) ?? undefined,
    );
    await eventually('the owner knows the node', async () => String(await from.cluster('NODES')).includes(toId));
    assert.match(await ends(start(t, engine.url), 0), /compared 2 keys/);
    await from.call('CLUSTER', 'SETSLOT', 3_300, 'MIGRATING', toId);
    const library = (name: string, result: number): string =>
      `#!lua name=${name}\nredis.register_function('${name}', function() return ${result} end)`;
    await Promise.all([from.function('LOAD', library('one', 1)), to.function('LOAD', library('two', 2))]);
    assert.match(await ends(start(t, engine.url, '--replace'), 0), /2 function libraries.*compared 2 keys/s);
    assert.deepEqual([await ours.fcall('one', 0), await ours.fcall('two', 0)], [1, 2]);
    await to.function('LOAD', library('one', 3));
    assert.match(
      await ends(start(t, engine.url, '--replace'), 7),
      /the library one differs on \S+, so only the first version found is copied/,
    );
  });

  test('deletes nothing for a replica that has never synchronized', async (t) => {
    const { engine } = await source(t, ['--replicaof', '127.0.0.1', `${await freePort()}`]);
    await ours.set('a', '1');
    assert.match(await ends(start(t, engine.url, '--replace'), 4), /is not connected to its primary/);
    assert.equal(await ours.get('a'), '1');
  });

  test('waits for a replica that is behind, also if it does not count its writes', async (t) => {
    const { engine: primary, theirs: top } = await source(t, ['--repl-diskless-sync-delay', '0']);
    const { engine, theirs } = await source(t, ['--replicaof', '127.0.0.1', `${primary.nodes[0]!.port}`]);
    await top.set('a', '1');
    await eventually('the replica has the key', () => theirs.exists('a').then(Boolean));
    // The replica applies no write until the import asks the primary.
    await theirs.call('CLIENT', 'PAUSE', 3_600_000, 'WRITE');
    await top.pipeline().set('late', '1').config('RESETSTAT').exec();
    const importer = start(t, await proxy(t, engine, (text) => text.replace('rdb_changes', 'xxx_changes')));
    await eventually('the primary was asked', async () => !/connections_received:0/.test(await top.info('stats')));
    await theirs.call('CLIENT', 'UNPAUSE');
    assert.match(await ends(importer, 7), /changed during the comparison|has not caught up/);
  });

  test('continues when the source closes idle connections', { skip: onlyInFullRun }, async (t) => {
    const { engine, theirs } = await source(t, ['--timeout', '1']);
    const importer = start(t, engine.url, '--follow', '--no-sync');
    await importer.says(/all keys are copied/);
    importer.signal('SIGSTOP');
    await eventually(
      'it was closed',
      async () => !/cmd=(info|time|function)/.test(String(await theirs.client('LIST'))),
    );
    await theirs.set('a', '1');
    importer.signal('SIGCONT');
    await has('a', '1');
    assert.match(await ends(importer, 0, 'SIGINT'), /compared 1 key: both sides are equal/);
  });

  test('is no replica for min-replicas-to-write or for a Sentinel, and leaves a source that shuts down', async (t) => {
    const { engine, theirs } = await source(t, ['--min-replicas-to-write', '1', '--shutdown-timeout', '3600']);
    const importer = start(t, engine.url, '--follow');
    await importer.says(/count toward min-replicas-to-write.*all keys are copied/s);
    await assert.rejects(theirs.set('a', '1'), /NOREPLICAS/);
    await ends(importer, 0, 'SIGINT');

    await theirs.config('SET', 'min-replicas-to-write', '0');
    const sentinel = theirs.duplicate();
    t.after(() => sentinel.disconnect());
    await sentinel.subscribe('__sentinel__:hello');
    const second = start(t, engine.url, '--follow');
    await second.says(/Sentinels would register the import as a replica.*all keys are copied/s);
    assert.match(await theirs.info('replication'), /connected_slaves:0/);
    await Promise.all([ends(second, 0, 'SIGINT'), sentinel.unsubscribe()]);

    await start(t, engine.url, '--follow').says(/lists the import as a replica.*all keys are copied/s);
    await theirs.set('a', '1');
    engine.nodes[0]!.child.kill('SIGTERM');
    await eventually('the source has ended', () => engine.nodes[0]!.child.exitCode === 0);
  });

  test('names the users whose rights no token has', async (t) => {
    const { engine, theirs } = await source(t);
    await theirs.acl('SETUSER', 'shop', 'on', '>p', '~shop:*', '&*', '+@all');
    await theirs.acl('SETUSER', 'careful', 'on', '>p', '~*', '&*', '+@all', '-flushall');
    await theirs.acl('SETUSER', 'admin', 'on', '>p', '~*', '&*', '+@all');
    assert.match(await ends(start(t, engine.url, '--dry-run'), 0), /commands: careful, shop\. dcache tokens/);
  });

  test('reads a source with TLS, a user and a password', async (t) => {
    const [ca, port] = [new TestCa(folder, 'ca'), await freePort()];
    const [server, client] = [ca.issue('server'), ca.issue('client')];
    const { theirs } = await source(t, [
      ...[
        '--tls-port',
        `${port}`,
        '--tls-cert-file',
        server.cert,
        '--tls-key-file',
        server.key,
        '--tls-ca-cert-file',
        ca.cert,
      ],
    ]);
    await theirs.set('a', '1');
    await theirs.acl('SETUSER', 'mover', 'on', '>p@ss', '~*', '&*', '+@all', '-@admin');
    const tls = ['--source-ca-file', ca.cert, '--source-cert-file', client.cert, '--source-key-file', client.key];
    assert.match(await ends(start(t, `rediss://127.0.0.1:${port}`), 5), /certificate with --source-ca-file/);
    assert.match(await ends(start(t, `redis://127.0.0.1:${port}`), 5), /use rediss:/);
    assert.match(await ends(start(t, `rediss://127.0.0.1:${port}`, ...tls.slice(0, 2)), 5), /--source-cert-file/);
    assert.match(
      await ends(start(t, `rediss://127.0.0.1:${port}`, ...tls, '--source-server-name', 'other'), 5),
      /with --source-server-name/,
    );
    assert.match(
      await ends(start(t, `rediss://mover:wrong@127.0.0.1:${port}`, ...tls), 1),
      /WRONGPASS.*DCACHE_SOURCE_PASSWORD/,
    );
    const importer = start(t, `rediss://mover:p%40ss@127.0.0.1:${port}`, '--follow', ...tls);
    await importer.says(/does not accept replicas: NOPERM.*all keys are copied/s);
    await ends(importer, 0, 'SIGINT');
    assert.equal(await ours.get('a'), '1');
  });

  test('continues on another node when its node fails', { skip: onlyInFullRun }, async (t) => {
    const three = await Cluster.start(3, ['--grpc', '--resp']);
    t.after(() => three.destroy());
    const { engine, theirs } = await source(t);
    await theirs.eval("for at = 1, 200000 do redis.call('RPUSH', 'queue', at) end", 0);
    await theirs.save();
    const nodes: Node[] = [await three.leader(), ...(await three.followers())];
    const survivor = new Redis(nodes[1]!.rpcPort).on('error', () => {});
    t.after(() => survivor.disconnect());
    const importer = start(t, engine.file, '--addr', nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`).join());
    await eventually('the import has begun', async () => (await survivor.llen('queue')) > 0);
    await nodes[0]!.kill();
    await ends(importer, 0);
    const list = await eventually('the list is read', () => survivor.lrange('queue', 0, -1));
    assert.deepEqual(list, await theirs.lrange('queue', 0, -1));
  });
});
