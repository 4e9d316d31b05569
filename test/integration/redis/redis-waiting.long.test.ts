/** Redis clients that wait for data with BLPOP and similar commands, on several nodes. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { eventually } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const bulk = (...texts: readonly string[]): string =>
  [`*${texts.length}\r\n`, ...texts.map((text) => `$${text.length}\r\n${text}\r\n`)].join('');

describe('clients that wait', () => {
  let cluster: Cluster;
  const open = new Set<RespWire>();

  const client = (at: number): RespWire => {
    const wire = new RespWire(cluster.nodes[at]!.rpcPort);
    open.add(wire);
    return wire;
  };
  /** Resolves when this number of clients of a node wait. */
  const waiting = (at: number, count: number): Promise<unknown> =>
    eventually(`${count} clients wait`, async () => {
      const wire = client(at);
      return (await wire.send('INFO', 'clients').finally(() => wire.close())).includes(`blocked_clients:${count}\r\n`);
    });

  before(async () => {
    cluster = await Cluster.start(3, ['--resp']);
  });

  after(async () => {
    for (const wire of open) wire.close();
    await cluster.destroy();
  });

  test('a client gets what another node adds, and the one that has waited longest is served first', async () => {
    const [first, second, writer] = [client(0), client(0), client(1)];
    const firstReply = first.send('BLPOP', 'none', 'jobs', '0');
    await waiting(0, 1);
    const secondReply = second.send('BRPOP', 'jobs', '0');
    await waiting(0, 2);
    assert.equal(await writer.send('RPUSH', 'jobs', 'a'), ':1\r\n');
    assert.equal(await firstReply, bulk('jobs', 'a'));
    await writer.send('RPUSH', 'jobs', 'b');
    assert.equal(await secondReply, bulk('jobs', 'b'));
    assert.equal(await writer.send('LLEN', 'jobs'), ':0\r\n');
  });

  test('a consumer exists from its first command on, also while it waits for its first entry', ofCluster, async () => {
    const [worker, other] = [client(1), client(2)];
    await other.send('XGROUP', 'CREATE', 'quiet', 'g', '$', 'MKSTREAM');
    await other.send('XREADGROUP', 'GROUP', 'g', 'polls', 'STREAMS', 'quiet', '>');
    await other.send('XAUTOCLAIM', 'quiet', 'g', 'searches', '0', '0');
    await other.send('XCLAIM', 'quiet', 'g', 'claims', '0', '1-0');
    const reply = worker.send('XREADGROUP', 'GROUP', 'g', 'waits', 'BLOCK', '0', 'STREAMS', 'quiet', '>');
    await eventually('all are listed', async () =>
      /claims.*polls.*searches.*waits/s.test(await other.send('XINFO', 'CONSUMERS', 'quiet', 'g')),
    );
    await other.send('XADD', 'quiet', '7-0', 'a', 'b');
    assert.match(await reply, /7-0/);
  });

  test('idle workers of all nodes get equal shares of the items of a list and of a stream', ofCluster, async () => {
    const producer = client(1);
    await producer.send('XGROUP', 'CREATE', 'shared-stream', 'g', '$', 'MKSTREAM');
    for (const [take, add] of [
      ['BLPOP shared-list 0', 'RPUSH shared-list item'],
      ['XREADGROUP GROUP g worker BLOCK 0 STREAMS shared-stream >', 'XADD shared-stream * a item'],
    ] as const) {
      const workers = [0, 1, 2].map(client);
      const wait = async (at: number): Promise<number> => {
        assert.match(await workers[at]!.send(...take.split(' ')), /item|closed/);
        return at;
      };
      const waits = [0, 1, 2].map(wait);
      const shares = [0, 0, 0];
      for (let count = 0; count < 12; count++) {
        for (const at of [0, 1, 2]) {
          await waiting(at, 1);
          // It follows the wait on the way to the leader.
          const other = client(at);
          await other.send('XADD', 'barrier', '*', 'a', 'b').finally(() => other.close());
        }
        await producer.send(...add.split(' '));
        const at = await Promise.race(waits);
        shares[at]!++;
        waits[at] = wait(at);
      }
      assert.deepEqual(shares, [4, 4, 4], take);
      for (const worker of workers) worker.close();
      for (const at of [0, 1, 2]) await waiting(at, 0);
    }
  });

  test('a consumer that waits is seen, and one with many pending entries can be deleted', ofCluster, async () => {
    const [consumer, admin] = [client(2), client(1)];
    const fill = "for id = 1, 2500 do redis.call('XADD', KEYS[1], id, 'a', 'b') end";
    await admin.pipeline([
      ['EVAL', fill, '1', 'long'],
      ['XGROUP', 'CREATE', 'long', 'g', '0'],
    ]);
    const read = 'XREADGROUP GROUP g c BLOCK 0 STREAMS long >'.split(' ');
    await consumer.send(...read);
    const times = async (): Promise<number[]> =>
      [...(await admin.send('XINFO', 'CONSUMERS', 'long', 'g')).matchAll(/(?:idle|inactive)\r\n:(\d+)/g)].map(
        ([, ms]) => Number(ms),
      );
    await eventually('it has not asked for a second', async () => (await times())[0]! > 1_000);
    const next = consumer.send(...read);
    await eventually('it is seen, but has not been active', async () => {
      const [idle, inactive] = await times();
      return idle! < inactive!;
    });
    await admin.send('XADD', 'long', '*', 'a', 'late');
    assert.match(await next, /late/);
    assert.equal(await admin.send('XGROUP', 'DELCONSUMER', 'long', 'g', 'c'), ':2501\r\n');
    assert.deepEqual(await times(), []);
    assert.match(await admin.send('XPENDING', 'long', 'g'), /^\*4\r\n:0\r\n/);
  });

  test('later commands of the same client run after the wait', async () => {
    const [one, writer] = [client(0), client(2)];
    const replies = [one.send('BLMOVE', 'from', 'to', 'LEFT', 'RIGHT', '0'), one.send('LLEN', 'to')];
    await waiting(0, 1);
    await writer.send('RPUSH', 'from', 'x');
    assert.deepEqual(await Promise.all(replies), ['$1\r\nx\r\n', ':1\r\n']);
  });

  test('CLIENT UNBLOCK ends a wait as a timeout, or with an error', async () => {
    const [one, other] = [client(0), client(0)];
    const id = (await one.send('CLIENT', 'ID')).slice(1, -2);
    for (const [reason, reply] of [
      ['TIMEOUT', '*-1\r\n'],
      ['ERROR', '-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n'],
    ] as const) {
      const waits = one.send('BLPOP', 'none', '0');
      await waiting(0, 1);
      assert.equal(await other.send('CLIENT', 'UNBLOCK', id, reason), ':1\r\n');
      assert.equal(await waits, reply);
      assert.equal(await other.send('CLIENT', 'UNBLOCK', id, reason), ':0\r\n');
    }
  });

  test('a client that has disconnected gets no data, even if it has sent more commands', async () => {
    const [gone, stays, writer] = [client(0), client(1), client(2)];
    void gone.send('BLPOP', 'queue', '0');
    void gone.send('LPOP', 'other');
    await waiting(0, 1);
    gone.close();
    await waiting(0, 0);
    const reply = stays.send('BLPOP', 'queue', '0');
    await waiting(1, 1);
    await writer.send('RPUSH', 'queue', 'kept');
    assert.equal(await reply, bulk('queue', 'kept'));
  });

  test('each item goes to one client, whatever node it is connected to', async () => {
    const jobs = Array.from({ length: 300 }, (_, i) => `job-${i}`);
    const got: string[] = [];
    const workers = Array.from({ length: 12 }, async (_, at) => {
      const wire = client(at % 3);
      for (;;) {
        const reply = await wire.send(at < 6 ? 'BLPOP' : 'BRPOP', 'work', 'stop', '0');
        if (!reply.includes('job-')) return;
        got.push(reply.split('\r\n')[4]!);
      }
    });
    const writers = [0, 1, 2].map(async (at) => {
      const wire = client(at);
      for (let i = at; i < jobs.length; i += 3) await wire.send('RPUSH', 'work', jobs[i]!);
    });
    await Promise.all(writers);
    await eventually('all jobs are done', async () => got.length >= jobs.length);
    await client(0).send('RPUSH', 'stop', ...workers.map(() => 'x'));
    await Promise.all(workers);
    assert.deepEqual(got.sort(), jobs.sort());
  });

  test('a client that ends its side while it waits is disconnected', async () => {
    const one = client(0);
    void one.send('BLPOP', 'none', '0');
    await waiting(0, 1);
    one.end();
    assert.equal(await one.next(), '(closed)');
    await waiting(0, 0);
  });
});
