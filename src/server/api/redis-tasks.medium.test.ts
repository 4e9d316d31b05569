/** Tasks and waiting commands on a cache whose replies the test can hold back. */

import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { fromLatin1, silentLogger, utf8 } from '#base';
import { DcacheError, defaultLimits, type Reply, RespReplyWriter } from '#protocol';
import { encodeRespReply, noReply, RespError } from '#protocol/commands';
import { commands, createRespServer, RespClient, RespConnection, runCommand, type Transact } from '#redis';
import { HandClock, turn, until } from '#testing';
import { InputGuard } from '../config/security/input-guard.ts';
import { SoloCache } from '../node/solo/solo-cache.ts';
import { RequestMetrics } from '../observe/metrics-requests.ts';
import { SlowLog } from '../observe/slow-log.ts';
import { ClientResources } from './client-resources.ts';

class HeldCache extends SoloCache {
  /** If set, it collects the functions that release the replies to writes. */
  held: (() => void)[] | undefined;
  isStopping = false;
  refusals = 0;

  override async transact(compute: Transact): Promise<Reply | undefined> {
    // The limit ends an endless loop.
    if (this.isStopping && ++this.refusals < 100) throw new DcacheError('stopping', 'the node stops');
    const reply = await super.transact(compute);
    if (reply && this.held) await new Promise<void>((resolve) => this.held!.push(resolve));
    return reply;
  }

  release(): void {
    for (const one of this.held!) one();
    this.held = undefined;
  }
}

function make(confirm?: () => Promise<void>) {
  const clock = new HandClock();
  const cache = new HeldCache({ maxBytes: 50_000_000, eviction: 'none' }, clock, () => []);
  const logger = silentLogger;
  const server = createRespServer(
    {
      ...{ data: cache, clock, logger, limits: defaultLimits, version: '0', notifyKeyspaceEvents: '' },
      resources: new ClientResources({ clock }),
      guard: new InputGuard(logger, clock),
      metrics: new RequestMetrics(new SlowLog(1_000_000, clock, logger), {}),
      status: () => ({ isReady: true }),
      relay: { send: () => {}, queryAll: async () => [], confirm, onMessage: () => {}, onQuery: () => [] },
    } as never,
    new Map(),
  );
  /** Runs a command for a new client. The reply has spaces instead of line ends, and no lengths. */
  const start = (...words: string[]): { readonly client: RespClient; readonly reply: Promise<string> } => {
    const parts = { id: 1, address: '', connectedAtMs: 0, push: () => true, end: () => {}, access: 'admin' as const };
    const client = new RespClient({ ...parts, server, writer: new RespReplyWriter() });
    const reply = runCommand(commands.get(words[0]!)!, words.map(utf8), client).then(
      (one) =>
        one === noReply
          ? '(none)'
          : fromLatin1(encodeRespReply(one, 2))
              .replace(/[*$]\d+\r\n/g, '')
              .replaceAll('\r\n', ' ')
              .trim(),
      (error: Error) => `-${error.message}`,
    );
    return { client, reply };
  };
  const run = (text: string): Promise<string> => start(...text.split(' ')).reply;
  /** Starts a command that finds items. Resolves when they are taken, and the reply of the log is on its way. */
  const taking = async (text: string): Promise<ReturnType<typeof start>> => {
    cache.held = [];
    const started = start(...text.split(' '));
    await until('a write waits for its reply', () => cache.held!.length > 0);
    return started;
  };
  return { clock, cache, server, start, run, taking };
}

test('items that were taken for a client that has disconnected meanwhile return to their places', async () => {
  for (const [add, take, read] of [
    ['rpush k a b c', 'blpop other k 0', 'lrange k 0 -1'],
    ['rpush k a b c', 'blmpop 0 1 k LEFT COUNT 2', 'lrange k 0 -1'],
    ['rpush k a b c', 'blmpop 0 1 k RIGHT COUNT 2', 'lrange k 0 -1'],
    ['zadd k 1.5 a inf b', 'bzpopmax k 0', 'zrange k 0 -1 WITHSCORES'],
    ['zadd k 1.5 a 2 b', 'bzmpop 0 1 k MIN COUNT 5', 'zrange k 0 -1 WITHSCORES'],
  ] as const) {
    const { cache, run, taking } = make();
    await run(add);
    const before = await run(read);
    const { client, reply } = await taking(take);
    assert.notEqual(await run(read), before);
    client.waiting!.leave('disconnected');
    cache.release();
    assert.deepEqual([await reply, await run(read)], ['(none)', before], take);
  }
});

test('an item that is on its way is sent, and not returned, if the wait ends while the client is there', async () => {
  for (const end of ['timeout', 'unblock', 'closing', 'end-of-input'] as const) {
    const { clock, cache, run, taking } = make();
    await run('rpush k a b');
    const { client, reply } = await taking('blpop k 1');
    if (end === 'timeout') clock.pass(1_000);
    else if (end === 'unblock') client.waiting!.unblock(new RespError('UNBLOCKED'));
    else client.waiting!.leave(end);
    cache.release();
    assert.deepEqual([await reply, await run('lrange k 0 -1')], ['k a', 'b'], end);
  }
});

test('a step that fails after a write is undone, and the others of its batch are applied once', async () => {
  const { cache, start, run } = make();
  const waits = run('blpop q 0');
  await turn();
  await turn();
  const counts = "redis.call('PUBLISH', 'c', 'm') return redis.call('INCR', 'n')";
  const fails = `redis.call('INCR', 'n') redis.call('RPUSH', 'q', 'undone')
    for i = 1, 1e6 do redis.call('SET', i, string.rep('x', 1e6)) end`;
  const replies = await Promise.all([counts, fails, counts].map((script) => start('eval', script, '0').reply));
  assert.deepEqual([replies[0], replies[1]![0], replies[2]], [':1', '-', ':2']);
  assert.equal(cache.store.stats().entries, 1);
  await run('rpush q kept');
  assert.equal(await waits, 'q kept');
});

test('a node that stops while an item is on its way does not ask for batches without end', async () => {
  const { cache, run } = make();
  const waits = run('blpop k 0');
  await turn();
  await turn();
  cache.held = [];
  await run('rpush k a');
  await until('a write waits for its reply', () => cache.held!.length > 0);
  cache.isStopping = true;
  await run('rpush k b');
  await turn();
  cache.release();
  assert.deepEqual([await waits, cache.refusals], ['k a', 1]);
});

test('the status reply of a script keeps its bytes', async () => {
  // The low byte of the second character is a line feed.
  const { reply } = make().start('eval', "return redis.status_reply('äĊ')", '0');
  assert.equal(await reply, fromLatin1(utf8('+äĊ')));
});

test('the reply to a script that publishes, and the write behind it, wait until the other nodes have the message', async () => {
  const confirmations: (() => void)[] = [];
  const { server, run } = make(() => new Promise((resolve) => confirmations.push(resolve)));
  let said = '';
  const socket = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _, done) => {
      said += chunk;
      done();
    },
  });
  new RespConnection(socket as Socket, 2, server);
  const script = `EVAL "redis.call('PUBLISH', 'c', 'm') return redis.call('INCR', 'n')" 0\r\n`;
  socket.push(`${script}${script}SET behind 1\r\n`);
  await until('the node asks the others', () => confirmations.length > 0);
  assert.deepEqual([await run('exists behind'), said], [':0', '']);
  await until('the write has run', () => {
    confirmations.pop()?.();
    return said.endsWith('+OK\r\n');
  });
  assert.equal(said, ':1\r\n:2\r\n+OK\r\n');
  socket.destroy();
});

test('a client counts as blocked in XREAD only when it will get the next entry', async () => {
  const { start, run } = make();
  const { client, reply } = start(...'xread BLOCK 0 STREAMS s $'.split(' '));
  assert.equal(client.isBlocked, false);
  await until('it is blocked', () => client.isBlocked);
  await run('xadd s 1-1 a b');
  assert.equal(await reply, 's 1-1 a b');
});
