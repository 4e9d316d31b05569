/** The modes of redis-cli that need more than single commands, and a real Redis that reads their results. */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { eventually, freePort, spawnRedis, temporaryDirectory, whyNoRedis } from '#testing';
import { Node, ofCluster } from '../support/harness.ts';

const skip = whyNoRedis();
const library = "#!lua name=tools\nredis.register_function('one', function() return 1 end)";

/** Everything in some databases, in a form that is equal for equal data. */
async function contentOf(client: Redis): Promise<Record<string, unknown>> {
  const readers: Record<string, (key: string) => Promise<unknown>> = {
    string: (key) => client.get(key),
    list: (key) => client.lrange(key, 0, -1),
    hash: (key) => client.hgetall(key),
    set: async (key) => (await client.smembers(key)).sort(),
    // Redis 7.0 prints 17 digits of a score. Later versions and this server print the fewest that give the same number.
    zset: async (key) => (await client.zrange(key, 0, -1, 'WITHSCORES')).map((one, at) => (at % 2 ? Number(one) : one)),
    stream: (key) => Promise.all([client.xrange(key, '-', '+'), client.xpending(key, 'group')]),
  };
  const content: Record<string, unknown> = {};
  for (const database of [3, 0]) {
    await client.select(database);
    for (const key of await client.keys('*'))
      content[`${database} ${key}`] = [await readers[await client.type(key)]?.(key), await client.pexpiretime(key)];
  }
  return content;
}

describe('redis-cli', { ...ofCluster, skip }, () => {
  const folder = temporaryDirectory('dcache-cli-');
  const children: ChildProcess[] = [];
  const clients: Redis[] = [];
  let node: Node;
  let ours: Redis;

  const clientOf = (port: number): Redis => {
    clients.push(new Redis(port).on('error', () => {}));
    return clients.at(-1)!;
  };
  const cli = async (...args: string[]): Promise<string> => {
    const { stdout, stderr } = await promisify(execFile)('redis-cli', ['-p', `${node.rpcPort}`, ...args]);
    return stdout + stderr;
  };
  /** Redis refuses to start with a file whose checksum is wrong. */
  const startRedis = async (file: string, ...flags: string[]): Promise<Redis> => {
    const port = await freePort();
    children.push(spawnRedis(port, ['--dir', folder, '--dbfilename', file, ...flags]));
    return clientOf(port);
  };

  before(async () => {
    node = (await Node.create('n1', ['--resp'])).start('--bootstrap');
    await eventually('it is ready', async () => (await node.status()).isReady);
    ours = clientOf(node.rpcPort);
    const fill = ours.pipeline().function('LOAD', library).select(3).set('other', 'x', 'EX', 1_000).select(0);
    for (const count of [3, 3_000]) {
      const members = Array.from({ length: count }, (_, at) => `member ${at}`);
      fill
        .rpush(`list ${count}`, ...members)
        .sadd(`set ${count}`, ...members)
        .expire(`set ${count}`, 1_000);
      fill.hset(`hash ${count}`, ...members.flatMap((one) => [one, `é ${one}`]));
      fill.zadd(`zset ${count}`, ...members.flatMap((one, at) => [at / 7, one]));
      for (const one of members) fill.xadd(`stream ${count}`, '*', 'field', one);
      fill.xgroup('CREATE', `stream ${count}`, 'group', 0);
      fill.xreadgroup('GROUP', 'group', 'worker', 'COUNT', 2, 'STREAMS', `stream ${count}`, '>');
    }
    for (let at = 0; at < 30; at++) fill.set(`large ${at}`, `${at}`.padEnd(1_000_000, '.'));
    assert.deepEqual(
      (await fill.set('', '').exec())!.filter(([error]) => error),
      [],
    );
    const typed = { method: 'PUT', body: '{}', headers: { 'content-type': 'application/x-own' } };
    assert.ok((await fetch(`http://127.0.0.1:${node.rpcPort}/typed`, typed)).ok);
  });

  after(async () => {
    for (const client of clients) client.disconnect();
    for (const child of children) child.kill('SIGKILL');
    await node.kill();
  });

  test('--rdb saves a file with which Redis has all data and functions', async () => {
    await cli('--rdb', join(folder, 'all.rdb'));
    const theirs = await startRedis('all.rdb');
    const expected = await contentOf(ours);
    assert.equal(Object.keys(expected).length, 43);
    assert.deepEqual(await contentOf(theirs), expected);
    assert.equal(await theirs.fcall('one', 0), 1);
  });

  test('--rdb saves the data of one moment', async () => {
    let isOver = false;
    const step =
      "local n = redis.call('INCR', 'large 0 count') redis.call('SET', 'large 0', n) redis.call('SET', 'last', n)";
    await ours.eval(step, 0);
    const writing = (async () => {
      while (!isOver) await ours.eval(step, 0);
    })();
    await cli('--rdb', join(folder, 'moment.rdb')).finally(() => {
      isOver = true;
    });
    await writing;
    const [first, last] = await (await startRedis('moment.rdb')).mget('large 0', 'last');
    assert.equal(first, last);
    assert.ok(Number(last) < Number(await ours.get('last')), 'writes have continued');
  });

  test('--functions-rdb saves only the functions', async () => {
    await cli('--functions-rdb', join(folder, 'functions.rdb'));
    const theirs = await startRedis('functions.rdb');
    assert.deepEqual([await theirs.dbsize(), await theirs.fcall('one', 0)], [0, 1]);
  });

  test('--cluster backup saves a file with all data', async () => {
    await cli('--cluster', 'backup', `127.0.0.1:${node.rpcPort}`, folder);
    const theirs = await startRedis(readdirSync(folder).find((name) => name.startsWith('redis-node-'))!);
    assert.equal(await theirs.dbsize(), await ours.dbsize());
  });

  test('a copy ends when its client gives up the token that may write', async (t) => {
    const [writer, reader] = ['w1'.repeat(8), 'r'.repeat(16)];
    writeFileSync(join(folder, 'tokens'), `${writer}\nread ${reader}\n`);
    const guarded = await Node.create('guarded', ['--resp', '--auth-token-file', join(folder, 'tokens')]);
    t.after(() => guarded.kill());
    guarded.start('--standalone');
    const client = new Redis({ port: guarded.rpcPort, password: writer }).on('error', () => {});
    clients.push(client);
    await eventually('it is ready', () => client.set('secret', 'old'));
    for (const [command, reply] of [
      ['RESET', '+RESET'],
      [`AUTH ${reader}`, '+OK'],
    ] as const) {
      const socket = connect(guarded.rpcPort, '127.0.0.1');
      t.after(() => socket.destroy());
      let text = '';
      socket.on('data', (chunk) => {
        text += chunk;
      });
      socket.write(`AUTH ${writer}\r\nSYNC\r\n`);
      await eventually('it has the file', () => /\$EOF:(\w{40})\r\n.*\1/s.test(text));
      text = '';
      socket.write(`REPLCONF ACK 0\r\n${command}\r\n`);
      await eventually('it has the reply', () => text.includes(reply));
      await client.set('secret', 'new');
      await eventually('the copy ends or goes on', () => socket.closed || text.includes('secret'));
      assert.doesNotMatch(text, /secret/, command);
    }
  });

  test('--replica shows changes', async () => {
    const child = spawn('redis-cli', ['-p', `${node.rpcPort}`, '--replica']);
    children.push(child);
    let text = '';
    for (const output of [child.stdout, child.stderr])
      output.on('data', (chunk) => {
        text += chunk;
      });
    await eventually('it has the file', () => text.includes('SYNC done'));
    await ours.set('news', 'today');
    await eventually('it shows the write', () => text.includes('"SET","news","today"'));
    child.kill();
    await once(child, 'close');
  });

  test('clients that read nothing take the places for copies, until they disconnect', async () => {
    const idle = await eventually('two copies begin', async () => {
      const sockets = [0, 1].map(() => connect(node.rpcPort, '127.0.0.1'));
      const heads = sockets.map(async (socket) => {
        socket.write('REPLCONF capa eof\r\n');
        await once(socket, 'data');
        socket.write('SYNC\r\n');
        const [head] = await once(socket, 'data');
        socket.pause();
        return String(head).startsWith('$EOF:');
      });
      if ((await Promise.all(heads)).every(Boolean)) return sockets;
      for (const socket of sockets) socket.destroy();
      return undefined;
    });
    await assert.rejects(cli('--rdb', join(folder, 'third.rdb')), /already sending 2 copies/);
    const unread = Number(/mem_clients_normal:(\d+)/.exec(await ours.info('memory'))![1]);
    assert.ok(unread < 2_000_000, `${unread} bytes wait`);
    for (const socket of idle) socket.destroy();
    await eventually('there is a place', () => cli('--rdb', join(folder, 'third.rdb')));
  });

  test('a replica of Redis becomes equal, also after FLUSHALL', async () => {
    const theirs = await startRedis('replica.rdb', '--replicaof', '127.0.0.1', `${node.rpcPort}`);
    const isEqualAfter = async (mark: string): Promise<void> => {
      await ours.set('mark', mark);
      await eventually('the replica has the last write', async () => (await theirs.get('mark')) === mark);
      assert.deepEqual(await contentOf(theirs), await contentOf(ours));
    };
    await isEqualAfter('first');
    assert.doesNotMatch(node.output, /PSYNC/);
    const changes = ours.pipeline().del('large 1').rename('hash 3', 'moved').lpop('list 3000').expire('zset 3', 500);
    await changes.persist('set 3').select(3).incr('count').select(0).set('short', 'x', 'EX', 900).exec();
    await isEqualAfter('second');
    await ours.flushall();
    await isEqualAfter('third');
    const { used_memory: used, used_memory_peak: peak } = Object.fromEntries(
      (await ours.info('memory')).split('\r\n').map((line) => line.split(':')),
    );
    assert.ok(Number(used) < 10_000 && Number(peak) > 30_000_000, `${used}, at most ${peak}`);
  });
});
