/** Scripts that a client sends together share entries of the log. Each must behave as if it ran alone. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const script = (text: string, key: string, ...args: string[]): string[] => ['EVAL', text, '1', key, ...args];
const push = (key: string, value: string): string[] =>
  script("return redis.call('RPUSH', KEYS[1], ARGV[1])", key, value);
const elementsOf = (reply: string): string[] => reply.split('\r\n').filter((_, at) => at > 0 && at % 2 === 0);
/** Appends to its list, and then does something else. */
const pushAnd = (key: string, more: string): string[] => script(`redis.call('RPUSH', KEYS[1], 'bad') ${more}`, key);

describe('pipelined scripts', ofCluster, () => {
  let cluster: Cluster;
  let wires: RespWire[];
  let wire: RespWire;

  before(async () => {
    cluster = await Cluster.start(3, ['--resp', '--max-value-bytes', '1mb', '--script-timeout', '200ms']);
    wires = cluster.nodes.map(({ rpcPort }) => new RespWire(rpcPort));
    wire = wires[1]!;
  });

  after(async () => {
    for (const one of wires) one.close();
    await cluster.destroy();
  });

  const listOf = async (key: string): Promise<string[]> => elementsOf(await wire.send('LRANGE', key, '0', '-1'));

  test('of one key run in their order, in few entries of the log', async () => {
    const applied = async (): Promise<number> => (await cluster.nodes[1]!.status()).appliedIndex;
    const values = Array.from({ length: 300 }, (_, at) => `${at}`);
    const first = await applied();
    const replies = await wire.pipeline(values.map((value) => push('order', value)));
    assert.deepEqual(
      replies,
      values.map((_, at) => `:${at + 1}\r\n`),
    );
    assert.deepEqual(await listOf('order'), values);
    const entries = (await applied()) - first;
    assert.ok(entries < 100, `${entries} entries`);
  });

  test('run in their order also if they do not name the key that they share', async () => {
    const text = "local count = redis.call('INCR', 'unnamed') return {count, ('x'):rep(ARGV[1])}";
    const replies = await wire.pipeline(Array.from({ length: 500 }, (_, at) => script(text, `own ${at}`, `${at}`)));
    assert.deepEqual(
      replies.map((reply) => reply.split('\r\n')[1]),
      replies.map((_, at) => `:${at + 1}`),
    );
  });

  test('keep their place between other commands of their keys', async () => {
    const replies = await wire.pipeline([
      ...[push('mixed', 'a'), push('mixed', 'b'), ['LLEN', 'mixed'], push('mixed', 'c'), ['RPUSH', 'mixed', 'd']],
      ...[push('other', 'x'), push('mixed', 'e'), ['DEL', 'mixed'], push('mixed', 'f'), ['LLEN', 'mixed']],
    ]);
    assert.equal(replies.join('').replaceAll('\r\n', ''), ':1:2:2:3:4:1:5:1:1:1');
  });

  test('have large replies', async () => {
    const large = script("return ('x'):rep(10000) .. redis.call('INCR', KEYS[1])", 'large');
    const replies = await wire.pipeline(Array.from({ length: 40 }, () => large));
    for (const [at, reply] of replies.entries()) assert.ok(reply.endsWith(`x${at + 1}\r\n`), `reply ${at}`);
  });

  const failures: Record<string, readonly [(key: string) => string[], RegExp, readonly string[]]> = {
    'raises an error': [(key) => pushAnd(key, "error('no')"), /^-ERR.*no/, ['a', 'bad', 'b']],
    'is unknown': [(key) => ['EVALSHA', '0'.repeat(40), '1', key], /^-NOSCRIPT/, ['a', 'b']],
    'does not compile': [(key) => script('return return', key), /^-ERR Error compiling/, ['a', 'b']],
    'never ends': [(key) => pushAnd(key, 'while true do end'), /nothing was done/, ['a', 'b']],
    'reads too much': [
      (key) => pushAnd(key, `redis.call('MGET'${", 'big'".repeat(200)})`),
      /reads or creates more than/,
      ['a', 'b'],
    ],
  };
  for (const [what, [failing, error, left]] of Object.entries(failures))
    test(`are applied once if one between them ${what}`, async () => {
      assert.equal(await wire.send('SET', 'big', 'x'.repeat(1_000_000)), '+OK\r\n');
      const replies = await wire.pipeline([push(what, 'a'), failing(what), push(what, 'b')]);
      assert.match(replies[1]!, error);
      assert.deepEqual([replies[0], replies[2]], [':1\r\n', `:${left.length}\r\n`]);
      assert.deepEqual(await listOf(what), left);
    });

  test('run although their client disconnects without reading the replies', async () => {
    const socket = connect(cluster.nodes[1]!.rpcPort, '127.0.0.1').on('error', () => {});
    const commands = Array.from({ length: 300 }, (_, at) => `EVAL "redis.call('INCR', 'gone')" 1 ${at}\r\n`);
    socket.write('*1\r\n$4\r\nPING\r\n');
    socket.once('data', () => socket.write(commands.join(''), () => socket.destroy()));
    await eventually('all scripts', async () => (await wire.send('GET', 'gone')) === '$3\r\n300\r\n' || undefined);
  });

  test('do not fail because the script of another client writes too much', async () => {
    const other = new RespWire(cluster.nodes[1]!.rpcPort);
    const tooMuch = script(
      "for i = 1, 4 do redis.call('SET', KEYS[1] .. i, ARGV[1]:rep(1e3)) end",
      'much',
      'x'.repeat(1_000),
    );
    // Both wait for the end of the pause, so they start in one turn.
    for (let round = 1; round <= 3; round++) {
      await other.send('CLIENT', 'PAUSE', '100', 'WRITE');
      const replies = await Promise.all([wire.send(...push('little', 'a')), other.send(...tooMuch)]);
      assert.match(replies.join(''), new RegExp(`^:${round}\r\n-ERR`));
    }
    other.close();
  });

  test('of all nodes on one key are applied once and in the order of each client', async () => {
    const rounds = 30;
    const sent = wires.map((): string[] => []);
    const work = async (one: RespWire, client: number): Promise<void> => {
      for (let round = 0; round < rounds; round++) {
        const values = Array.from({ length: 40 }, (_, at) => `${client}:${round}:${at}`);
        const commands = values.map((value) => push('busy', value));
        // The leader, which runs the scripts of a busy key, leaves these to their node.
        if (round % 10 === 5) commands.splice(3, 0, ['EVALSHA', '0'.repeat(40), '1', 'busy']);
        if (round === 20 + client) commands.splice(7, 0, pushAnd('busy', 'while true do end'));
        const replies = await one.pipeline(commands);
        assert.equal(replies.filter((reply) => reply.startsWith(':')).length, values.length, replies.join(''));
        sent[client]!.push(...values);
      }
    };
    await Promise.all(wires.map(work));
    const all = await listOf('busy');
    assert.equal(all.length, sent.flat().length);
    for (const [client, values] of sent.entries())
      assert.deepEqual(
        all.filter((value) => value.startsWith(`${client}:`)),
        values,
      );
  });
});

describe('pipelined scripts in a small cache', { skip: onlyInFullRun || ofCluster.skip }, () => {
  const fill = (key: string, bytes: number): string[] =>
    script(
      "return redis.call('SET', KEYS[1], ('x'):rep(1000):rep(ARGV[1] / 1000) .. ('x'):rep(ARGV[1] % 1000))",
      key,
      `${bytes}`,
    );

  async function withNode(
    eviction: readonly string[],
    use: (wires: readonly RespWire[]) => Promise<void>,
  ): Promise<void> {
    const cluster = await Cluster.start(1, [
      '--resp',
      '--max-value-bytes',
      '1mb',
      '--max-bytes',
      '1048576',
      ...eviction,
    ]);
    const wires = [0, 1].map(() => new RespWire(cluster.nodes[0]!.rpcPort));
    try {
      // A connection runs few commands at once until it knows that their replies are small.
      await wires[0]!.pipeline(Array.from({ length: 100 }, () => ['PING']));
      await use(wires);
    } finally {
      for (const one of wires) one.close();
      await cluster.destroy();
    }
  }

  for (const eviction of [[], ['--eviction', 'none']])
    test(`succeed beside one whose value exceeds the cache, with the flags [${eviction.join(' ')}]`, () =>
      withNode(eviction, async ([wire]) => {
        // The first run of a script is slow, and would end the part.
        await wire!.pipeline([push('warm', 'a'), fill('warm', 1), fill('warm', 1)]);
        const replies = await wire!.pipeline([push('list', 'a'), fill('large', 1_048_570), push('list', 'b')]);
        assert.match(replies.join(''), /^:1\r\n-ERR string exceeds.*\r\n:2\r\n$/);
      }));

  test('add nothing to a full cache behind one that deletes', () =>
    withNode(['--eviction', 'none'], async ([wire, other]) => {
      const pop = script("return redis.call('LPOP', KEYS[1])", 'list');
      await wire!.send('RPUSH', 'list', 'a', 'b', 'c');
      await wire!.pipeline([['MULTI'], fill('one', 600_000), fill('two', 600_000), ['EXEC']]);
      assert.match((await wire!.pipeline([pop, fill('more', 10)])).join(''), /^\$1\r\na\r\n-OOM/);
      // Both wait for the end of the pause, so they start in one turn.
      await other!.send('CLIENT', 'PAUSE', '100', 'WRITE');
      assert.match((await Promise.all([wire!.send(...pop), other!.send(...fill('more', 10))])).join(''), /-OOM/);
    }));

  test('have a keyspace notification each', () =>
    withNode(['--notify-keyspace-events', 'KA'], async ([wire, listener]) => {
      await listener!.send('SUBSCRIBE', '__keyspace@0__:told');
      await wire!.pipeline([...Array.from({ length: 50 }, () => fill('told', 10_000)), ['DEL', 'told']]);
      let count = 0;
      while ((await listener!.next()).endsWith('set\r\n')) count++;
      assert.equal(count, 50);
    }));
});
