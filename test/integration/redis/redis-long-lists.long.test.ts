/** Commands with tens of thousands of arguments run in steps or parts. They have the same result as in a transaction. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { onlyInFullRun } from '#testing';
import { Cluster, type Node, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

type Words = readonly string[];

const count = 26_000;
const many = (words: (at: number) => string | Words, length = count): Words =>
  Array.from({ length }, (_, at) => words(at)).flat();
/** Some of them occur twice, also in different parts. */
const members = many((at) => `m${(at * 7) % (count - 1_000)}`);
const pairs = many((at) => [`m${at + 500}`, `${at % 97}`]);
const ids = many((at) => `${((at * 7) % 12_500) + 1}-0`, 13_000);
const counted = (word: string, list: Words, width = 1): Words => [word, `${list.length / width}`, ...list];

const fillStream = `for i = 1, 12000 do redis.call('XADD', KEYS[1], i .. '-0', 'a', i) end
redis.call('XGROUP', 'CREATE', KEYS[1], 'g', '0')`;
const stream: readonly Words[] = [
  ['EVAL', fillStream, '1', '{k}'],
  ...[0, 1].map(() => ['XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', '5500', 'STREAMS', '{k}', '>']),
];
const streamState: readonly Words[] = [
  ['XRANGE', '{k}', '-', '+'],
  ['XPENDING', '{k}', 'g'],
];
const later = ['PXAT', '9000000000000'];

describe('long lists of arguments', { skip: onlyInFullRun || ofCluster.skip }, () => {
  let cluster: Cluster;
  let follower: Node;
  let wire: RespWire;
  before(async () => {
    cluster = await Cluster.start(3, ['--resp', '--request-timeout', '2m', '--script-timeout', '1m']);
    follower = (await cluster.followers())[0]!;
    wire = new RespWire(follower.rpcPort);
  });
  after(async () => {
    wire?.close();
    await cluster?.destroy();
  });

  /** Runs the commands on two keys, on the second one in transactions. Returns the number of log entries for each on the first. */
  async function compare(commands: readonly Words[]): Promise<number[]> {
    await wire.send('FLUSHALL');
    const entries: number[] = [];
    for (const words of commands) {
      const on = (key: string): Words => words.map((word) => (word === '{k}' ? key : word));
      await cluster.converged();
      const { appliedIndex } = await follower.status();
      const [alone] = await wire.pipeline([on('k1')]);
      await cluster.converged();
      entries.push((await follower.status()).appliedIndex - appliedIndex);
      const whole = (await wire.pipeline([['MULTI'], on('k2'), ['EXEC']]))[2]!;
      assert(!alone!.startsWith('-'), `${words[0]}: ${alone}`);
      assert(!/^(\*1\r\n)?-/.test(whole), `${words[0]} in a transaction: ${whole}`);
      assert(`*1\r\n${alone}` === whole.replaceAll('k2', 'k1'), `${words[0]}: ${alone!.slice(0, 200)}`);
    }
    return entries;
  }

  test('a write of one collection is prepared, and its members are looked up', async () => {
    const [added, , removed] = await compare([
      ['SADD', '{k}', ...members],
      ['SMISMEMBER', '{k}', ...pairs],
      ['SREM', '{k}', ...pairs],
      ['SMISMEMBER', '{k}', ...members],
    ]);
    assert(added! >= 2 && removed! >= 2, 'an entry prepares the write');
    await compare([
      ['GEOADD', '{k}', ...many((at) => [`${at % 170}`, `${at % 80}`, `m${at + 500}`])],
      ['GEOHASH', '{k}', ...members],
      ['ZADD', '{k}', 'LT', 'CH', ...pairs.toReversed()],
      ['ZMSCORE', '{k}', ...members],
    ]);
    await compare([
      ['HSETEX', '{k}', ...later, ...counted('FIELDS', pairs, 2)],
      ['HPERSIST', '{k}', ...counted('FIELDS', members.slice(0, 5_000))],
      ['HPEXPIRETIME', '{k}', ...counted('FIELDS', members)],
      ['HGETEX', '{k}', ...counted('FIELDS', members), 'PERSIST'],
      ['HEXPIRE', '{k}', '100000', ...counted('FIELDS', members)],
      ['HMGET', '{k}', ...members],
      ['HGETDEL', '{k}', ...counted('FIELDS', members)],
      ['HGETALL', '{k}'],
    ]);
  });

  test('a TTL of many fields does not end early', async () => {
    await wire.pipeline([
      ['DEL', 'k'],
      ['HSET', 'k', ...pairs],
    ]);
    const startMs = Date.now();
    await wire.pipeline([['HEXPIRE', 'k', '1000', ...counted('FIELDS', members)]]);
    const atMs = Number(/:(\d+)/.exec(await wire.send('HPEXPIRETIME', 'k', 'FIELDS', '1', 'm700'))![1]);
    assert(atMs >= startMs + 999_000 && atMs <= Date.now() + 1_001_000, `${atMs - startMs} ms`);
  });

  test('commands with many ids of a stream run in parts', { skip: onlyInFullRun }, async () => {
    for (const words of [
      ['XCLAIM', '{k}', 'g', 'd', '0', ...ids, 'FORCE', 'JUSTID'],
      ['XACK', '{k}', 'g', ...ids],
      ['XDEL', '{k}', ...ids],
      ['XACKDEL', '{k}', 'g', ...counted('IDS', ids), 'ACKED'],
      ['XDELEX', '{k}', 'DELREF', ...counted('IDS', ids)],
    ]) {
      const entries = await compare([...stream, words, ...streamState]);
      assert(entries[stream.length]! >= 2, `${words[0]} has an entry for each part`);
    }
  });

  test('an invalid id in the last part refuses the whole command', async () => {
    await compare(stream);
    const replies = await wire.pipeline([
      ['XDEL', 'k1', ...ids, 'x'],
      ['XLEN', 'k1'],
    ]);
    assert.deepEqual(replies, ['-ERR Invalid stream ID specified as stream command argument\r\n', ':12000\r\n']);
  });

  test('a large collection is restored by a prepared write', async () => {
    for (const [fill, read] of [
      [[['SADD', '{k}', ...many((at) => `m${at}`)]], ['SMEMBERS']],
      [[['HSETEX', '{k}', ...later, ...counted('FIELDS', pairs, 2)]], ['HGETALL']],
      [stream, ['XRANGE', '-', '+']],
    ] as const) {
      await compare(fill);
      const dump = await wire.send('DUMP', 'k1');
      const payload = Buffer.from(dump.slice(dump.indexOf('\n') + 1, -2), 'latin1');
      const contentOf = (key: string): Promise<string> => wire.send(read[0], key, ...read.slice(1));
      assert.match(await wire.send('RESTORE', 'k2', '0', payload), /^-BUSYKEY/);
      await cluster.converged();
      const { appliedIndex } = await follower.status();
      assert.equal(await wire.send('RESTORE', 'new', '9000000000000', payload, 'ABSTTL'), '+OK\r\n');
      assert((await contentOf('new')) === (await contentOf('k1')));
      assert((await follower.status()).appliedIndex >= appliedIndex + 2, 'an entry prepares the write');
      assert.equal(await wire.send('PEXPIRETIME', 'new'), ':9000000000000\r\n');
      assert.equal(await wire.send('RESTORE', 'new', '900000', payload, 'REPLACE'), '+OK\r\n');
      assert.match(await wire.send('TTL', 'new'), /^:(900|[5-8]\d\d)\r/);
      assert.equal(await wire.send('RESTORE', 'new', '0', payload, 'REPLACE'), '+OK\r\n');
      assert.equal(await wire.send('TTL', 'new'), ':-1\r\n');
      assert.equal(await wire.send('RESTORE', 'new', '1', payload, 'REPLACE', 'ABSTTL'), '+OK\r\n');
      assert.equal(await wire.send('EXISTS', 'new'), ':0\r\n');
      assert.match(await wire.send('RESTORE', 'new', '0', payload.subarray(1)), /^-ERR DUMP payload/);
    }
    await cluster.converged();
  });
});
