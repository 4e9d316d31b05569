/**
 * Imports under random faults of the source, the cluster and the links. The rule: after the exit code 0 or the word "equal", both sides
 * have the same data, also when late requests have arrived. `IMPORT_SEEDS=1-200` runs more seeds. Each hundredth has a hash of two
 * million fields.
 */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { after, before, describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { eventually, freePort, onlyInFullRun } from '#testing';
import { newRedis } from '../../fuzz/newer.ts';
import { Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { Link, type LinkAction } from './import-links.ts';
import { Importer, withClock } from './import-sources.ts';

const [firstSeed = 1, lastSeed = firstSeed] = (process.env['IMPORT_SEEDS'] ?? '1-7').split('-').map(Number);
const ways = ['file', 'server', 'replica', 'follow', 'follow a replica', 'tracking', 'scan'] as const;
const hourMs = 3_600_000;
const ttlMs = hourMs / 2;

/** It happens before a request that matches. */
interface Fault {
  readonly side: 'source' | 'target';
  readonly before: RegExp;
  /** Whether an import may fail because of it. */
  readonly isHarmful?: boolean;
  readonly act: () => Promise<unknown> | LinkAction;
}

describe('an import under faults', { skip: onlyInFullRun || noRedis }, () => {
  let node: Node;
  let primary: RedisEngine;
  let replica: RedisEngine;
  let ours: Redis;
  let theirs: Redis;
  let copy: Redis;
  let nodeAheadMs = 0;

  const clientOf = (port: number): Redis =>
    new Redis(port, { retryStrategy: () => 20, maxRetriesPerRequest: null }).on('error', () => {});

  async function startNode(aheadMs: number): Promise<void> {
    await node.kill();
    nodeAheadMs = aheadMs;
    const { NODE_OPTIONS = '' } = process.env;
    Object.assign(process.env, withClock(aheadMs));
    node.start('--standalone');
    Object.assign(process.env, { NODE_OPTIONS });
    await eventually('the node serves', () => ours.dbsize().then(() => true));
  }

  before(async () => {
    node = await Node.create('n1', ['--grpc', '--resp', '--max-bytes', '1gb']);
    const user = ['--user', 'scanner', 'on', 'nopass', '~*', '+@all', '-psync', '-client'];
    primary = await RedisEngine.start(1, user, newRedis());
    replica = await RedisEngine.start(1, [], newRedis());
    [ours, theirs, copy] = [clientOf(node.rpcPort), clientOf(primary.nodes[0]!.port), clientOf(replica.nodes[0]!.port)];
    await startNode(0);
  });

  after(async () => {
    for (const client of [ours, theirs, copy]) client?.disconnect();
    for (const engine of [primary, replica]) engine?.stop();
    await node.kill();
  });

  async function restartSource(isEmpty: boolean): Promise<void> {
    if (isEmpty) rmSync(primary.file, { force: true });
    else await theirs.save();
    const { child } = primary.nodes[0]!;
    child.kill('SIGKILL');
    await eventually('it has ended', () => child.signalCode !== null);
    await primary.restart(0);
  }

  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    const way = ways[seed % ways.length]!;
    test(`seed ${seed}: ${way}`, async (t) => {
      const random = new SeededRandom(Math.imul(seed, 0x9e37_79b1) >>> 0);
      const pick = <One>(list: readonly One[]): One => list[random.below(list.length)]!;
      const isFollowing = ways.indexOf(way) >= ways.indexOf('follow');
      const isOfReplica = way.endsWith('replica');
      // Neighbours share a clock, because another one needs a new node.
      const aheadMs = [0, hourMs, 0, -hourMs][Math.floor((seed + 9) / 14) % 4]!;
      if (aheadMs !== nodeAheadMs) await startNode(aheadMs);
      await copy.replicaof('NO', 'ONE');
      await fill(theirs, seed % 100 === 0 ? 2_000_000 : seed % 5 === 0 ? 12_000 : 100);
      await ours.pipeline().flushall().set('old', '1').exec();
      if (isOfReplica) {
        await copy.replicaof('127.0.0.1', primary.nodes[0]!.port);
        await eventually('the replica has its link', async () => /link_status:up/.test(await copy.info('replication')));
      }

      const source = await Link.to((isOfReplica ? replica : primary).nodes[0]!.port);
      const targets = [await Link.to(node.rpcPort), await Link.to(node.rpcPort)];
      t.after(() => [source, ...targets].map((link) => link.close()));
      const args = [
        '--replace',
        '--addr',
        targets.map(({ address }) => address).join(),
        ...(isFollowing ? ['--follow'] : []),
      ];
      if (way === 'tracking') args.push('--no-sync');
      if (way === 'file') {
        await theirs.save();
        writeFileSync(`${primary.file}.gz`, gzipSync(readFileSync(primary.file), { level: 1 }));
        args.push(primary.file + pick(['', '.gz']));
      } else args.push(`redis://${way === 'scan' ? 'scanner:any@' : ''}${source.address}`);

      const deadPort = await freePort();
      let importer!: Importer;
      let mustRepeat = false;
      const key = (): string => `key:${random.below(20)}`;
      const write = (act: Fault['act']): Fault => ({ side: 'source', before: /DUMP|SCAN/, isHarmful: true, act });
      const interrupt =
        (signal: NodeJS.Signals): Fault['act'] =>
        () => {
          mustRepeat = true;
          importer.signal(signal);
          return 'freeze';
        };
      const ofTarget: Record<string, Fault> = {
        'a request is lost': { side: 'target', before: /SELECT/, act: () => 'cut' },
        'a reply is lost': { side: 'target', before: /EXEC/, act: () => 'cut-reply' },
        'a node freezes': { side: 'target', before: /MULTI(?!.{0,60}import-fence)/s, act: () => 'freeze' },
        'a node freezes in a list': { side: 'target', before: /MULTI.*RPUSH/s, act: () => 'freeze' },
        'Ctrl-C': { side: 'target', before: /MULTI.*RPUSH/s, act: interrupt('SIGINT') },
        'the import is killed': { side: 'target', before: /MULTI.*RPUSH/s, act: interrupt('SIGKILL') },
        'the cluster restarts': {
          side: 'target',
          before: /RPUSH|DUMP/,
          isHarmful: true,
          act: () => startNode(aheadMs),
        },
        'the cluster is flushed': { side: 'target', before: /EXEC|DUMP/, isHarmful: true, act: () => ours.flushall() },
        'the cluster loses a key': {
          side: 'target',
          before: /DUMP|LRANGE/,
          isHarmful: true,
          act: () => ours.del(key()),
        },
        'the cluster loses an item': {
          side: 'target',
          before: /HSET/,
          isHarmful: true,
          act: () => ours.hdel('hash', '1'),
        },
      };
      const ofSource: Record<string, Fault> = {
        'the source closes a connection': { side: 'source', before: /DUMP|SCAN/, act: () => 'cut' },
        'a key is written': write(() => theirs.set(key(), 'new')),
        'a key is deleted': write(() => theirs.del(key())),
        'a key is added': write(() => theirs.set(`new:${key()}`, '1')),
        'a job is taken': write(() => theirs.lpop('list')),
        'an entry is delivered': write(() =>
          theirs.xreadgroup('GROUP', 'g', 'c', 'COUNT', 1, 'STREAMS', 'stream', '>').catch(() => {}),
        ),
        'databases are swapped': write(() => theirs.swapdb(0, 3)),
        ...(isOfReplica
          ? {
              'the replica loses its primary': write(() =>
                copy.replicaof('127.0.0.1', deadPort).then(() => theirs.set(key(), 'late')),
              ),
            }
          : { 'the source restarts': write(() => restartSource(random.below(2) === 0)) }),
      };
      const all = Object.entries({ ...ofTarget, ...(way === 'file' ? {} : ofSource) });
      const planned = Array.from({ length: 1 + random.below(3) }, () => ({
        entry: pick(all),
        skips: random.below(2 ** random.below(6)),
      }));
      const happened: string[] = [];
      let mayFail = way === 'file' && aheadMs > 0;
      let acting: Promise<unknown> = Promise.resolve();
      const onRequest =
        (side: Fault['side']) =>
        async (text: string): Promise<LinkAction> => {
          const due = planned.find(
            (one) => one.entry[1].side === side && one.entry[1].before.test(text) && one.skips-- === 0,
          );
          if (!due) return 'pass';
          const [name, { act, isHarmful = false }] = due.entry;
          happened.push(name);
          mayFail ||= isHarmful;
          acting = acting.then(act);
          const action = await acting;
          return action === 'cut' || action === 'cut-reply' || action === 'freeze' ? action : 'pass';
        };
      source.onRequest = onRequest('source');
      for (const link of targets) link.onRequest = onRequest('target');

      let result: { code: number | null; text: string };
      do {
        mustRepeat = false;
        importer = new Importer(args, withClock(way === 'file' ? 0 : pick([0, hourMs, -hourMs])));
        const started = importer;
        t.after(() => started.signal('SIGKILL'));
        if (isFollowing) await importer.saysOrEnds(/all keys are copied/);
        result = await importer.end(isFollowing && !mustRepeat ? 'SIGINT' : undefined);
        await acting;
      } while (mustRepeat && result.code !== 0);
      for (const link of targets) await link.thaw();

      const about = `${happened.join(', ') || 'no fault'}; the clock of the cluster is ${aheadMs} ms ahead; exit code ${result.code}`;
      t.diagnostic(about);
      assert.doesNotMatch(result.text, /^ {4}at /m);
      if (!mayFail) assert.equal(result.code, 0, `${about}\n${result.text}`);
      assert.equal(/equal/.test(result.text), result.code === 0, `${about}\n${result.text}`);
      if (result.code !== 0) return;
      const [expected, found] = [await contentOf(theirs, 0), await contentOf(ours, way === 'file' ? aheadMs : 0)];
      const names = new Set([...expected.keys(), ...found.keys()]);
      const different = [...names].filter((name) => !isDeepStrictEqual(expected.get(name), found.get(name)));
      assert.deepEqual(different, [], `${about}\n${result.text}`);
    });
  }
});

async function fill(client: Redis, fields: number): Promise<void> {
  const script = `
    for at = 0, 19 do redis.call('SET', 'key:' .. at, at) end
    for at = 1, 3 do redis.call('SET', 'session:' .. at, at, 'PX', ${ttlMs}) end
    for at = 1, 300 do redis.call('RPUSH', 'list', at .. string.rep('.', 4000)) end
    for at = 1, ${fields} do redis.call('HSET', 'hash', at, string.rep('v', ${fields > 100_000 ? 1 : 70})) end
    for at = 1, 10 do redis.call('XADD', 'stream', at, 'field', at) end
    redis.call('XGROUP', 'CREATE', 'stream', 'g', 0)
    redis.call('HSET', 'timed', 'short', 1, 'lasting', 2)
    redis.pcall('HPEXPIRE', 'timed', ${ttlMs}, 'FIELDS', 1, 'short')
    redis.call('SELECT', 3)
    redis.call('SET', 'other', 'database')`;
  const library = "#!lua NAME=library\nredis.register_function('answer', function() return 42 end)";
  await client.flushall();
  await client.eval(script, 0);
  await client.function('LOAD', 'REPLACE', library);
}

/** All data by ordinary commands, with the remaining times in quarters of an hour. */
async function contentOf(client: Redis, aheadMs: number): Promise<Map<string, unknown>> {
  const content = new Map<string, unknown>([
    ['functions', ((await client.function('LIST')) as unknown[][]).map((row) => row[1])],
  ]);
  const rough = (ms: number): number => (ms < 0 ? ms : Math.round((4 * (ms + aheadMs)) / hourMs));
  const readers: Record<string, (key: string) => Promise<unknown>> = {
    string: (key) => client.get(key),
    list: (key) => client.lrange(key, 0, -1),
    stream: async (key) => [await client.xrange(key, '-', '+'), await client.xpending(key, 'g')],
    hash: async (key) => {
      const pairs = new Set<string>();
      for await (const page of client.hscanStream(key, { count: 10_000 }))
        for (let at = 0; at < page.length; at += 2) pairs.add(`${page[at]} ${page[at + 1]}`);
      const times = newRedis() ? ((await client.call('HPTTL', key, 'FIELDS', 1, 'short')) as number[]) : [];
      return [[...pairs].sort().join(), times.map(rough)];
    },
  };
  for (const database of [15, 3, 0]) {
    await client.select(database);
    const read = async (key: string): Promise<unknown> =>
      content.set(`${database} ${key}`, [await readers[await client.type(key)]!(key), rough(await client.pttl(key))]);
    await Promise.all((await client.keys('*')).map(read));
  }
  return content;
}
