/**
 * Tests the guarantees of nodes with `--engine` while the engine is down, fails over, moves keys or refuses requests.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { eventually, freePort, TestCa, temporaryDirectory } from '#testing';
import { http, Node } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

/** Starts a node in front of an engine, and calls `use` with the node and a connection to it. */
async function withNode(
  engines: readonly RedisEngine[],
  flags: readonly string[],
  use: (node: Node, wire: RespWire) => Promise<void>,
): Promise<void> {
  const url = `redis://${engines.map(({ nodes }) => `127.0.0.1:${nodes[0]!.port}`).join()}`;
  const node = (await Node.create('n1', ['--resp', '--engine', url, ...flags])).start();
  let wire: RespWire | undefined;
  try {
    await eventually('the node is ready', async () => (await node.status()).isReady);
    wire = new RespWire(node.rpcPort);
    await use(node, wire);
  } finally {
    wire?.close();
    await node.kill();
    for (const engine of engines) engine.stop();
  }
}

describe('with --engine,', { skip: noRedis }, () => {
  test('every kind of write waits for the replicas, and reads do not wait for writes', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], ['--engine-replicas', '1', '--request-timeout', '400ms'], async (node, wire) => {
      await engine.nodes[0]!.wire.send('SET', 'known', '1');
      const [written, read] = [node.set('x', '1'), node.get('known')];
      const first = await Promise.race([written.then(() => 'the write'), read.then(() => 'the read')]);
      assert.deepEqual([first, (await read).text], ['the read', '1']);
      assert.equal((await written).headers['dcache-error'], 'unknown-outcome');
      const writes = [['SET', 'a', '1'], ['EVAL', "return redis.call('SET', 'b', '1')", '0'], ['FLUSHALL']];
      for (const write of writes) assert.match(await wire.send(...write), /^-UNKNOWN /, write[0]);
      await wire.send('MULTI');
      await wire.send('SET', 'c', '1');
      assert.match(await wire.send('EXEC'), /^-UNKNOWN /);
      assert.equal(await wire.send('PUBLISH', 'channel', 'hello'), ':0\r\n');
      const replica = await RedisEngine.start(1);
      try {
        await replica.nodes[0]!.wire.send('REPLICAOF', '127.0.0.1', `${engine.nodes[0]!.port}`);
        await eventually('the replica has the writes', async () => (await wire.send('SET', 'd', '1')) === '+OK\r\n');
        // For a write from before its first replica, Valkey 9 counts the replica while it still loads.
        await eventually('it has a later one', async () => (await wire.send('SET', 'd', '2')) === '+OK\r\n');
        assert.equal(await replica.nodes[0]!.wire.send('GET', 'd'), '$1\r\n2\r\n');
        assert.equal(await wire.send('WAIT', '1', '100'), ':1\r\n');
      } finally {
        replica.stop();
      }
    });
  });

  test('no write is acknowledged if the engine replies to WAIT with an error', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], ['--engine-replicas', '1'], async (_node, wire) => {
      const { wire: direct } = engine.nodes[0]!;
      await direct.send('ACL', 'SETUSER', 'default', '-wait');
      assert.match(await wire.send('SET', 'a', '1'), /^-UNKNOWN /);

      await wire.send('WATCH', 'b');
      await wire.send('MULTI');
      await wire.send('SET', 'b', '1');
      assert.match(await wire.send('EXEC'), /^-UNKNOWN /);

      await direct.send('RPUSH', 'jobs', 'job');
      assert.match(await wire.send('BLPOP', 'jobs', '0'), /^-UNKNOWN /);
    });
  });

  test('a full or read-only engine is not reported as an error of the client', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], ['--request-timeout', '300ms'], async (node, wire) => {
      const { wire: direct } = engine.nodes[0]!;
      const answers = async (): Promise<readonly number[]> => {
        const add = await http(node.rpcPort, 'POST', '/n?add=1');
        return [add.status, (await node.set('k', 'v')).status];
      };
      assert.deepEqual(await answers(), [200, 200]);
      await direct.send('CONFIG', 'SET', 'maxmemory', '1');
      assert.deepEqual(await answers(), [507, 507]);
      assert.match(await wire.send('INCR', 'n'), /^-OOM /);
      await direct.send('CONFIG', 'SET', 'maxmemory', '0');
      await direct.send('REPLICAOF', '127.0.0.1', '1');
      assert.deepEqual(await answers(), [503, 503]);
      assert.match(await wire.send('INCR', 'n'), /^-CLUSTERDOWN .*read-only/);
      await direct.send('REPLICAOF', 'NO', 'ONE');
      await eventually('writes work again', async () => (await answers()).every((status) => status === 200));
    });
  });

  test('the node can use any of the configured addresses, and after a failover another one', async () => {
    const [gone, first, second] = [await RedisEngine.start(1), await RedisEngine.start(1), await RedisEngine.start(1)];
    gone.nodes[0]!.child.kill('SIGKILL');
    const { port } = first.nodes[0]!;
    await second.nodes[0]!.wire.send('REPLICAOF', '127.0.0.1', `${port}`);
    await withNode([gone, second, first], ['--engine-replicas', '1'], async (node, wire) => {
      assert.equal((await node.set('k', 'before')).status, 200);
      first.nodes[0]!.child.kill('SIGKILL');
      await second.nodes[0]!.wire.send('REPLICAOF', 'NO', 'ONE');
      assert.equal((await node.get('k')).text, 'before');
      await first.restart(0);
      await first.nodes[0]!.wire.send('REPLICAOF', '127.0.0.1', `${second.nodes[0]!.port}`);
      await eventually('writes work', async () => (await wire.send('SET', 'k', 'after')) === '+OK\r\n');
      assert.equal(await second.nodes[0]!.wire.send('GET', 'k'), '$5\r\nafter\r\n');
    });
  });

  test('the address of a Sentinel is enough, also after a failover that leaves the connections open', async () => {
    const [first, second] = [await RedisEngine.start(1), await RedisEngine.start(1)];
    const [old, next] = [first.nodes[0]!, second.nodes[0]!];
    await next.wire.send('REPLICAOF', '127.0.0.1', `${old.port}`);
    // The user of the node may not call INFO or ROLE.
    for (const { wire } of [old, next])
      await wire.send('ACL', 'SETUSER', 'default', 'on', 'nopass', '~*', '&*', '+@all', '-info', '-role');
    const folder = temporaryDirectory('dcache-sentinel-');
    const port = await freePort();
    const file = join(folder, 'sentinel.conf');
    writeFileSync(file, `port ${port}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 ${old.port} 1\n`);
    const sentinel = spawn('redis-server', [file, '--sentinel'], { stdio: 'ignore' });
    const node = (await Node.create('n1', ['--engine', `redis://127.0.0.1:${port}`])).start();
    try {
      await eventually('the node is ready', async () => (await node.status()).isReady);
      assert.equal((await node.set('k', 'before')).status, 200);
      const wire = new RespWire(port);
      await wire.send('SENTINEL', 'REMOVE', 'main');
      await next.wire.send('REPLICAOF', 'NO', 'ONE');
      await next.wire.send('SET', 'k', 'after');
      await wire.send('SENTINEL', 'MONITOR', 'main', '127.0.0.1', `${next.port}`, '1');
      wire.close();
      await old.wire.send('REPLICAOF', '127.0.0.1', '1');
      await eventually('it reads from the new primary', async () => (await node.get('k')).text === 'after');
    } finally {
      await node.kill();
      sentinel.kill('SIGKILL');
      for (const engine of [first, second]) engine.stop();
    }
  });

  test('SIGTERM stops a node that waits for its engine', async () => {
    const engine = await RedisEngine.start(1);
    await engine.nodes[0]!.wire.send('REPLICAOF', '127.0.0.1', '1');
    const node = (await Node.create('n1', ['--engine', engine.url])).start();
    try {
      await eventually('the node waits', async () => node.output.includes('waiting for an engine primary'));
      node.signal('SIGTERM');
      assert.equal(await node.exited(), 0);
    } finally {
      await node.kill();
      engine.stop();
    }
  });

  test('the node needs no administrative rights in the engine, and can use TLS', async () => {
    const folder = temporaryDirectory('dcache-engine-tls-');
    const ca = new TestCa(folder, 'engine');
    const { cert, key } = ca.issue('engine');
    const port = await freePort();
    const own = ca.issue('node');
    const tls = ['--tls-port', `${port}`, '--tls-cert-file', cert, '--tls-key-file', key];
    const engine = await RedisEngine.start(1, [...tls, '--tls-ca-cert-file', ca.cert]);
    const rights = ['on', '>p@ss', '~*', '&*', '+@all', '-@admin', '-@dangerous'];
    assert.equal(await engine.nodes[0]!.wire.send('ACL', 'SETUSER', 'cache', ...rights), '+OK\r\n');
    const url = (login: string): string => `rediss://${login}@127.0.0.1:${port}`;
    const knows = ['--engine-tls-ca-file', ca.cert];
    const shows = [...knows, '--engine-tls-cert-file', own.cert, '--engine-tls-key-file', own.key];
    const node = await Node.create('n1', ['--resp', '--engine', url('cache:p%40ss'), ...shows]);
    const refused = await Node.create('n2', ['--engine', url('cache:wrong'), ...shows]);
    const silent = await Node.create('n3', ['--engine', url('cache:p%40ss'), ...knows]);
    const stranger = await Node.create('n4', ['--engine', url('cache:p%40ss')]);
    let wire: RespWire | undefined;
    try {
      node.start();
      for (const one of [refused, silent, stranger]) one.start();
      await eventually('the node is ready', async () => (await node.status()).isReady);
      assert.equal((await node.set('k', 'v')).status, 200);
      assert.equal((await node.get('k')).text, 'v');
      wire = new RespWire(node.rpcPort);
      assert.equal(await wire.send('GET', 'k'), '$1\r\nv\r\n');
      assert.match(await wire.send('FLUSHALL'), /^-NOPERM /);
      assert.equal(await refused.exited(), 1);
      assert.match(refused.output, /WRONGPASS/);
      assert.equal(await silent.exited(), 1);
      assert.match(silent.output, /the engine requires a client certificate; set --engine-tls-cert-file/);
      assert.equal(await stranger.exited(), 1);
      assert.match(stranger.output, /specify the engine's CA certificate with --engine-tls-ca-file/);
    } finally {
      wire?.close();
      await Promise.all([node, refused, silent, stranger].map((one) => one.kill()));
      engine.stop();
    }
  });

  test('each database of the engine has its own keys, also within a transaction', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], [], async (node, wire) => {
      const replies = async (...commands: readonly string[]): Promise<readonly string[]> => {
        const all: string[] = [];
        for (const command of commands) all.push((await wire.send(...command.split(' '))).trimEnd());
        return all;
      };
      await node.set('k', 'zero');
      assert.deepEqual(await replies('SELECT 1', 'SET k one', 'DBSIZE', 'WATCH k'), ['+OK', '+OK', ':1', '+OK']);
      const transaction = ['MULTI', 'GET k', 'SELECT 0', 'GET k', 'SELECT 1', 'APPEND k 1', 'EXEC'];
      const right = '*5\r\n$3\r\none\r\n+OK\r\n$4\r\nzero\r\n+OK\r\n:4';
      assert.equal((await replies(...transaction)).at(-1), right);
      assert.equal(
        (await replies(...transaction)).at(-1),
        right.replace('$3\r\none', '$4\r\none1').replace(':4', ':5'),
      );
      assert.deepEqual(await replies('GET k', 'FLUSHDB', 'DBSIZE'), ['$5\r\none11', '+OK', ':0']);
      assert.equal((await node.get('k')).text, 'zero');
    });
  });

  test('a transaction with watched keys runs completely or not at all, and replies as the engine does', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], [], async (node, wire) => {
      const transact = async (...commands: readonly (readonly string[])[]): Promise<string> => {
        assert.equal(await wire.send('MULTI'), '+OK\r\n');
        for (const command of commands) assert.equal(await wire.send(...command), '+QUEUED\r\n');
        return wire.send('EXEC');
      };
      await wire.send('SET', 'n', '9007199254740993');
      await wire.send('WATCH', 'n', 'missing');
      const many = Array.from({ length: 9_000 }, (_, at) => `m${at}`);
      assert.equal(
        await transact(['SET', 'k', '1'], ['MSET', ...many], ['INCR', 'n'], ['LPUSH', 'k', 'x'], ['GET', 'm0']),
        '*5\r\n+OK\r\n+OK\r\n:9007199254740994\r\n' +
          '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n$2\r\nm1\r\n',
      );
      for (const key of ['n', 'missing']) {
        await wire.send('WATCH', 'n', 'missing');
        await node.set(key, '5');
        assert.equal(await transact(['SET', 'k', '2'], ['INCR', 'n']), '*-1\r\n');
      }
      assert.equal(await wire.send('GET', 'k'), '$1\r\n1\r\n');
      await wire.send('WATCH', 'n');
      assert.equal(await transact(), '*0\r\n');
      await wire.send('HELLO', '3');
      await wire.send('WATCH', 'n');
      assert.equal(await transact(['GET', 'absent']), '*1\r\n_\r\n');
    });
  });

  test('a node is not ready while its engine loads the data', async () => {
    // Each key takes 10 ms, so that the node sees the engine load.
    const engine = await RedisEngine.start(1, ['--enable-debug-command', 'yes', '--appendonly', 'yes']);
    await withNode([engine], [], async (node) => {
      const [redis] = engine.nodes as [(typeof engine.nodes)[0]];
      await redis.wire.send('DEBUG', 'POPULATE', '300');
      assert.equal(await redis.wire.send('BGREWRITEAOF'), '+Background append only file rewriting started\r\n');
      await eventually('the file is written', async () =>
        (await redis.wire.send('INFO', 'persistence')).includes('aof_rewrite_in_progress:0'),
      );
      redis.child.kill('SIGKILL');
      redis.flags = [...redis.flags, '--key-load-delay', '10000', '--loading-process-events-interval-bytes', '1024'];
      const restarted = engine.restart(0);
      await eventually('it is not ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 503);
      await eventually('the engine loads', async () => {
        const probe = new RespWire(redis.port);
        let isLoading = (await probe.send('PING')).startsWith('-LOADING');
        const { status } = await http(node.rpcPort, 'GET', '/-/ready');
        isLoading &&= (await probe.send('PING')).startsWith('-LOADING');
        probe.close();
        if (isLoading) assert.equal(status, 503);
        return isLoading;
      });
      await restarted;
      await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
    });
  });

  test('a command that has not reached the engine does not count as blocked, but CLIENT UNBLOCK ends it', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], ['--request-timeout', '60s'], async (node, wire) => {
      const [{ child }, other] = [engine.nodes[0]!, new RespWire(node.rpcPort)];
      const id = (await wire.send('CLIENT', 'ID')).slice(1, -2);
      child.kill('SIGSTOP');
      const reply = wire.send('BLPOP', 'none', '30');
      await eventually(
        'the node has it',
        async () => (await other.send('CLIENT', 'UNBLOCK', id, 'ERROR')) === ':1\r\n',
      );
      assert.match(await other.send('CLIENT', 'LIST', 'ID', id), / flags=N /);
      child.kill('SIGCONT');
      assert.match(await reply, /^-UNBLOCKED /);
      other.close();
    });
  });

  test('the limits of the node apply to values', async () => {
    const engine = await RedisEngine.start(1);
    await withNode([engine], ['--max-value-bytes', '1000'], async (_, wire) => {
      const long = 'x'.repeat(600);
      assert.match(
        await wire.send('SET', 'k', long + long),
        /^-ERR the value has 1200 bytes; at most 1000 are allowed/,
      );
      assert.equal(await wire.send('APPEND', 'k', long), ':600\r\n');
      for (const args of [
        ['APPEND', 'k', long],
        ['SETRANGE', 'k', '900', long],
        ['SETBIT', 'k', '8000', '1'],
        ['BITFIELD', 'k', 'GET', 'u8', '0', 'SET', 'u8', '#1000', '1'],
        // These end exactly at the largest size that the engine accepts.
        ['SETRANGE', 'k', `${2 ** 29 - 1}`, 'x'],
        ['SETBIT', 'k', `${2 ** 32 - 1}`, '1'],
      ])
        assert.match(await wire.send(...args), /^-ERR string exceeds maximum allowed size/, args[0]);
      await wire.send('MULTI');
      await wire.send('APPEND', 'k', long);
      await wire.send('APPEND', 'k', 'y');
      assert.match(await wire.send('EXEC'), /^\*2\r\n-ERR string exceeds .*\r\n:601\r\n$/);
    });
  });
});
