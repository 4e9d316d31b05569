/** Teams share a node. Every route and method is tried with every kind of token, on every kind of node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { credentials, Client as GrpcClient, Metadata, type StatusObject, status } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import { Client } from '#client';
import { adminService, cacheService, cacheServiceV1, type GrpcMethod, v1BatchCall } from '#protocol';
import { eventually, noThreads, temporaryDirectory } from '#testing';
import { clientBin, http, Node, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';

const attributes = {
  admin: '',
  app: 'name=app role=write',
  shop: 'name=shop role=write prefix=shop:',
  rotated: 'name=shop role=write prefix=shop:',
  mail: 'name=mail role=write prefix=mail:',
  viewer: 'name=viewer role=read prefix=shop:',
  idle: 'name=idle role=read',
};
type Team = keyof typeof attributes;
const tokenOf = (team: string): string => `${team}-secret-0123456789`;
const tokenFile = join(temporaryDirectory('dcache-teams-'), 'tokens');
writeFileSync(
  tokenFile,
  Object.entries(attributes)
    .map(([team, words]) => `${words} ${tokenOf(team)}`)
    .join('\n'),
);

// biome-ignore lint/suspicious/noExplicitAny: the tests send every kind of message
type Loose = any;
type Method = GrpcMethod<Loose, Loose>;
const methods: readonly Method[] = [cacheService, cacheServiceV1, adminService].flatMap(Object.values);
const nameOf = ({ path }: Method): string => path.split('.').at(-1)!;
const message = (method: Method, fields: object): object => ({
  ...method.requestDeserialize(Buffer.alloc(0)),
  ...fields,
});

/** Returns a request in which every field for keys names `text`. */
function requestFor(method: Method, text: string): object {
  const key = Buffer.from(text);
  if (method.path.startsWith('/pb.')) return message(method, { key: text });
  if (method === cacheServiceV1.setMany) return message(method, { sets: [requestFor(cacheServiceV1.set, text)] });
  return message(method, { key, keys: [key], prefix: key });
}

for (const [kind, skip] of [
  ['Raft', false],
  ['I/O threads', noThreads],
  ['an engine', noRedis],
] as const)
  describe(`a node with ${kind}`, { skip, timeout: 180_000 }, () => {
    const hasEngine = kind === 'an engine';
    let engine: RedisEngine | undefined;
    let node: Node;
    let grpc: GrpcClient;
    const address = (): string => `127.0.0.1:${node.rpcPort}`;
    const send = (team: Team, method: string, path: string, body?: string, headers = {}) =>
      http(node.rpcPort, method, path, {
        ...(body && { body }),
        headers: { authorization: `Bearer ${tokenOf(team)}`, ...headers },
      });
    const redisOf = (team: Team): Redis =>
      new Redis(node.rpcPort, '127.0.0.1', { password: tokenOf(team), retryStrategy: () => null });
    const cli = (team: Team, ...args: string[]) =>
      run(clientBin, ['--addr', address(), '--token', tokenOf(team), ...args]);

    /** Resolves with the first response, or with the status of a call that has none. */
    function call(
      team: Team | undefined,
      method: Method,
      request: object,
    ): Promise<{ code: status; response?: Loose }> {
      const metadata = new Metadata();
      if (team) metadata.set('authorization', `Bearer ${tokenOf(team)}`);
      const stream = grpc.makeBidiStreamRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        metadata,
      );
      stream.end(request);
      return new Promise<{ code: status; response?: unknown }>((resolve) => {
        stream.on('data', (response) => resolve({ code: status.OK, response }));
        stream.on('error', () => {}).on('status', ({ code }: StatusObject) => code !== status.OK && resolve({ code }));
        stream.on('end', () => setImmediate(resolve, { code: status.OK }));
      }).finally(() => stream.cancel());
    }

    /** Returns the methods that a token gets past the guard. */
    async function allowedMethods(team: Team | undefined, key: string): Promise<string[]> {
      const denied = team ? status.PERMISSION_DENIED : status.UNAUTHENTICATED;
      const allowed = [];
      for (const method of methods)
        if ((await call(team, method, requestFor(method, key))).code !== denied) allowed.push(nameOf(method));
      return allowed;
    }

    before(async () => {
      engine = hasEngine ? await RedisEngine.start(1) : undefined;
      node = await Node.create('node1', [
        '--resp',
        '--grpc',
        '--auth-token-file',
        tokenFile,
        '--slow-request',
        '200ms',
      ]);
      if (engine) node.start('--engine', `redis://127.0.0.1:${engine.nodes[0]!.port}`);
      else node.start('--bootstrap', ...(kind === 'Raft' ? [] : ['--io-threads', '1', '--io-threads-mode', 'always']));
      await eventually('it stores a key', async () => (await send('mail', 'PUT', '/mail:1', 'private')).status === 200);
      grpc = new GrpcClient(address(), credentials.createInsecure());
    });

    after(async () => {
      grpc?.close();
      await node?.kill();
      await engine?.stop();
    });

    test('a prefix and a role limit every HTTP route', async () => {
      assert.equal((await send('shop', 'PUT', '/shop:1', 'own')).status, 200);
      for (const line of [
        ...['GET', 'HEAD', 'PUT', 'POST', 'DELETE'].flatMap((verb) =>
          ['/mail:1', '/shop', '/%6dail:1', '/?key=mail:1'].map((path) => `${verb} ${path}`),
        ),
        ...['POST /mail:n?add=1', 'POST /mail:1?touch=1s', 'GET /-/values?key=shop:1&key=mail:1&key=shop:2'],
        ...[
          'GET /-/keys?prefix=m',
          'DELETE /-/keys?prefix=mail:',
          'GET /-/watch?prefix=mail:',
          'GET /-/watch?key=mail:1',
        ],
        ...['status', 'overview', 'memory', 'history', 'metrics', 'unlisted', 'redis/get/shop:1'].map(
          (path) => `GET /-/${path}`,
        ),
      ]) {
        const [verb, path] = line.split(' ') as [string, string];
        assert.equal((await send('shop', verb, path)).status, 403, line);
      }
      assert.equal((await send('viewer', 'PUT', '/shop:1', 'changed')).status, 403);
      assert.equal((await send('viewer', 'GET', '/shop:1')).text, 'own');
      assert.equal((await send('shop', 'GET', '/-/servers')).status, 200);
      assert.equal((await send('admin', 'GET', '/-/unlisted')).status, 404);
      const listed = JSON.parse((await send('shop', 'GET', '/-/keys?prefix=')).text).keys;
      assert.deepEqual(
        listed.map(({ key }: { key: string }) => decodeURIComponent(key)),
        ['shop:1'],
      );
      assert.equal((await send('shop', 'DELETE', '/-/keys?prefix=s')).status, 200);
      assert.equal((await send('mail', 'GET', '/mail:1')).text, 'private');
      const { slowest, callers, tokens, token } = JSON.parse((await send('app', 'GET', '/-/overview')).text);
      assert.deepEqual([slowest, callers, tokens, token], [[], [], [], { name: 'app', role: 'write' }]);
    });

    test('a prefix limits the HTTP fast paths', async () => {
      // Only plain requests on a persistent connection take them.
      for (const [verb, rest] of [
        ['GET', '\r\n'],
        ['PUT', 'Content-Length: 1\r\n\r\nx'],
      ]) {
        const socket = connect(node.rpcPort, '127.0.0.1');
        socket.write(`${verb} /mail:1 HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${tokenOf('shop')}\r\n${rest}`);
        const [response] = await once(socket, 'data');
        socket.destroy();
        assert.match(String(response), /^HTTP\/1.1 403 /, verb);
      }
    });

    test('a prefix and a role limit every gRPC method', async () => {
      assert.deepEqual(await allowedMethods(undefined, 'mail:1'), ['Admin/Identify']);
      assert.deepEqual(await allowedMethods('shop', 'mail:1'), [
        ...['GetServers', 'OpenSession', 'CloseSession', 'Near', 'Batch'].map((name) => `Cache/${name}`),
        'Admin/Identify',
      ]);
      assert.deepEqual(await allowedMethods('viewer', 'shop:2'), [
        ...['Get', 'GetServers', 'Get', 'GetMany', 'Scan', 'Watch', 'Near', 'GetNear'].map((name) => `Cache/${name}`),
        'Admin/Identify',
      ]);
      const forApp = await allowedMethods('app', 'app:1');
      assert.deepEqual(
        forApp.filter((name) => name.startsWith('Admin')),
        ['Admin/Status', 'Admin/Identify', 'Admin/SnapshotSave'],
      );
      const batched = ['get', 'getMany', 'set', 'setMany', 'delete', 'increment', 'touch'] as const;
      const calls = batched.map((name) => v1BatchCall(name, requestFor(cacheServiceV1[name], 'mail:1')));
      const { response } = await call('shop', cacheServiceV1.batch, message(cacheServiceV1.batch, { calls }));
      assert.deepEqual(
        response.results.map((result: Loose) => result.response.value.code),
        batched.map(() => 'forbidden'),
      );
      assert.equal((await send('mail', 'GET', '/mail:1')).text, 'private');
    });

    test('a retry applies once with a rotated token, and never gets the reply of another prefix', async () => {
      const add = async (team: Team, key: string) =>
        (await send(team, 'POST', `/${key}?add=1`, undefined, { 'idempotency-key': 'same' })).text.trim();
      await send('mail', 'PUT', '/mail:n', '40');
      assert.deepEqual(
        [await add('mail', 'mail:n'), await add('shop', 'shop:n'), await add('rotated', 'shop:n')],
        ['41', '1', '1'],
      );
      const { openSession, increment, closeSession, batch } = cacheServiceV1;
      const open = async (team: Team): Promise<bigint> =>
        (await call(team, openSession, message(openSession, {}))).response.session;
      const count = async (team: Team, key: string, session: bigint) => {
        const stamp = { $typeName: 'dcache.v1.SessionStamp', session, sequence: 1n, lowestUnanswered: 1n };
        return (await call(team, increment, message(increment, { key: Buffer.from(key), amount: 1n, session: stamp })))
          .response?.value;
      };
      for (const [victim, key] of [
        ['mail', 'mail:n'],
        ['app', 'mail:n'],
      ] as const) {
        const session = await open(victim);
        const value = await count(victim, key, session);
        assert.ok(value > 41n);
        assert.notEqual(await count('shop', 'shop:m', session), value);
        await call('shop', closeSession, message(closeSession, { session }));
        assert.equal(await count(victim, key, session), value);
      }
      const own = await open('shop');
      assert.deepEqual([await count('shop', 'shop:k', own), await count('rotated', 'shop:k', own)], [1n, 1n]);
      const countInBatch = async (team: Team, key: string, session: bigint) => {
        const calls = [v1BatchCall('increment', message(increment, { key: Buffer.from(key), amount: 1n }) as Loose)];
        const stamp = { $typeName: 'dcache.v1.SessionStamp', session, sequence: 1n, lowestUnanswered: 1n };
        const { response } = await call(team, batch, message(batch, { calls, session: stamp }));
        return response?.results[0].response.value.value;
      };
      const other = await open('app');
      const value = await countInBatch('app', 'mail:n', other);
      assert.ok(value > 41n);
      assert.notEqual(await countInBatch('shop', 'shop:b', other), value);
    });

    test('our client works within a prefix, and watches only that', async (context) => {
      const client = new Client({ address: address(), token: tokenOf('shop') });
      context.after(() => client.close());
      await assert.rejects(client.get('mail:1'), { code: 'forbidden', message: /keys that begin with shop:/ });
      // An engine has no watches.
      if (hasEngine) return void (await client.set('shop:a', '1'));
      const changes = client.watch();
      const first = changes.next();
      let hasChange = false;
      void first.then(() => (hasChange = true));
      await eventually('the watch reports a change', async () => {
        await send('mail', 'PUT', '/mail:2', 'private');
        await Promise.all([client.set('shop:a', '1'), client.set('shop:a', '2')]);
        return hasChange;
      });
      assert.equal(String((await first).value!.key), 'shop:a');
      await changes.return();
    });

    test('role=write cannot flush or see commands over Redis, and a prefix is rejected', async (context) => {
      const [app, admin, shop] = [redisOf('app'), redisOf('admin'), redisOf('shop')];
      context.after(() => [app, admin, shop].map((redis) => redis.disconnect()));
      assert.match((await once(shop, 'error'))[0].message, /limited to a key prefix/);
      shop.on('error', () => {});
      await app.set('app:1', 'kept');
      await assert.rejects(app.flushall(), /NOPERM/);
      await assert.rejects(app.multi().flushdb().exec(), /EXECABORT/);
      for (const command of ["'flushall'", "'FLUSHDB'", "'swapdb', 0, 1"])
        await assert.rejects(app.eval(`return redis.call(${command})`, 0), /can't run this command|NOPERM/);
      const read = app.eval_ro("return redis.call('get', KEYS[1])", 1, 'app:1');
      if (hasEngine) await assert.rejects(read, /scripts require role=admin/);
      else assert.equal(await read, 'kept');
      await assert.rejects(
        app.eval_ro("return redis.call('flushall')", 0),
        /can't run this command|read-only scripts|NOPERM/,
      );
      await assert.rejects(app.call('\0EVAL', 'return 1', 0), /unknown command/);
      if (!hasEngine) {
        await admin.function(
          'LOAD',
          "#!lua name=l\nredis.register_function('f', function() return redis.call('flushall') end)",
        );
        await assert.rejects(app.fcall('f', 0), /can't run this command/);
        assert.equal(await app.eval("return redis.call('incr', 'app:n')", 0), 1);
      }
      assert.equal(await app.get('app:1'), 'kept');
      await admin.client('SETNAME', 'operator');
      assert.match((await app.client('LIST')) as string, /name=operator .*cmd=NULL/);
      assert.match((await admin.client('LIST')) as string, /cmd=client/);
      assert.equal(await admin.eval("return redis.call('flushdb')", 0), 'OK');
    });

    test('an operator sees who uses the node, why a request was slow, and who administers it', async () => {
      const usage = async () => JSON.parse((await cli('admin', '--json', 'callers')).stdout);
      const usageOf = ({ tokens }: Loose, name: string) => tokens.find((token: Loose) => token.name === name);
      const before = usageOf(await usage(), 'mail');
      await send('mail', 'PUT', '/mail:3', '12345');
      for (const key of ['mail:3', 'mail:3', 'mail:none', 'shop:1']) await send('mail', 'GET', `/${key}`);
      await call('mail', cacheService.get, requestFor(cacheService.get, 'mail:none'));
      const report = await usage();
      const counts = ['requests', 'hits', 'misses', 'errors', 'sentBytes'].map(
        (name) => usageOf(report, 'mail')[name] - before[name],
      );
      assert.deepEqual(counts, [6, 2, 2, 1, 10]);
      assert.deepEqual(
        [
          ...new Set(
            report.callers
              .filter(({ token }: Loose) => token === 'app')
              .map(({ protocol, host }: Loose) => `${protocol} ${host}`),
          ),
        ].sort(),
        ['grpc 127.0.0.1', 'http 127.0.0.1', 'resp 127.0.0.1'],
      );
      assert.match((await cli('admin', 'callers')).stdout, /idle +read .* unused/);
      assert.match((await send('admin', 'GET', '/-/metrics')).text, /^dcache_token_requests_total\{token="idle"\} 0$/m);

      const upload = connect(node.rpcPort, '127.0.0.1');
      upload.write(
        `PUT /mail:slow HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${tokenOf('mail')}\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n`,
      );
      await once(upload, 'data');
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      upload.write('ab');
      await once(upload, 'data');
      const line = new RegExp(`upload +127.0.0.1:${upload.localPort} +mail +2 B +http set mail:slow`);
      upload.destroy();
      assert.match((await cli('admin', 'slow')).stdout, line);

      // A mistyped command can have a secret in place of its subcommand.
      await send('admin', 'POST', '/-/redis', JSON.stringify(['ACL', tokenOf('app')]));
      assert.match((await cli('app', 'set-max-bytes', '64mb')).stderr, /cannot administer/);
      const { stderr } = await cli('admin', 'set-max-bytes', '64mb');
      if (hasEngine) assert.match(stderr, /in the engine/);
      else assert.equal(JSON.parse((await send('admin', 'GET', '/-/overview')).text).store.maxBytes, 64 * 1_048_576);
      await eventually('the log names the caller', () => /SetMaxBytes.*line-1.*127\.0\.0\.1/.test(node.output));
      assert.match(node.output, /token is missing or unknown/);
      assert.doesNotMatch(node.output, /secret-0123/);
    });

    test('a range of a value is served, and a client that sends its whole body sees why it was rejected', async () => {
      const value = Array.from({ length: 20_000 }, (_, at) => String(at).padStart(5)).join('');
      for (const type of ['application/octet-stream', 'video/x-own']) {
        const { headers } = await send('shop', 'PUT', '/shop:file', value, { 'content-type': type });
        const get = async (more: object) => {
          const answer = await send('shop', 'GET', '/shop:file', undefined, more);
          return [answer.status, answer.headers['content-range'], answer.text];
        };
        assert.deepEqual(await get({ range: 'bytes=50000-50004', 'if-range': headers.etag }), [
          206,
          'bytes 50000-50004/100000',
          '10000',
        ]);
        assert.deepEqual(await get({ range: 'bytes=100000-' }), [416, 'bytes */100000', '']);
        assert.deepEqual(await get({ range: 'bytes=0-4', 'if-range': '"1"' }), [200, undefined, value]);
      }
      await send('shop', 'PUT', '/shop:file', 'small');
      assert.equal((await send('shop', 'GET', '/shop:file', undefined, { range: 'bytes=-3' })).text, 'all');
      for (const [key, expected] of [
        ['shop:file', 413],
        ['mail:file', 403],
      ] as const) {
        const socket = connect(node.rpcPort, '127.0.0.1').pause();
        const body = Buffer.alloc(40 * 1_048_576);
        socket.write(
          `PUT /${key} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${tokenOf('shop')}\r\nContent-Length: ${body.length}\r\n\r\n`,
        );
        assert.ifError(await new Promise((resolve) => socket.on('error', resolve).write(body, resolve)));
        assert.match(String((await once(socket.resume(), 'data'))[0]), new RegExp(`^HTTP/1.1 ${expected} `));
        socket.destroy();
      }
    });
  });

describe('role=write on a follower', { timeout: 180_000 }, () => {
  const flush = "return redis.call('flushall')";
  const denied = /can't run this command/;
  const nodes: Node[] = [];
  const connections: Redis[] = [];
  let digest: string;

  function redisOf(team: Team, { rpcPort } = nodes[0]!): Redis {
    connections.push(new Redis(rpcPort, '127.0.0.1', { password: tokenOf(team) }).on('error', () => {}));
    return connections.at(-1)!;
  }

  before(async () => {
    for (const name of ['node1', 'node2'])
      nodes.push(await Node.create(name, ['--resp', '--grpc', '--auth-token-file', tokenFile]));
    const [first, second] = nodes as [Node, Node];
    first.start('--bootstrap');
    const admin = redisOf('admin');
    await eventually('it stores a key', () => admin.set('app:1', 'kept'));
    // The later leader has not joined yet, so it does not receive this script.
    digest = (await admin.script('LOAD', flush)) as string;
    second.start('--join', first.serfAddress);
    const client = new Client({ address: `127.0.0.1:${first.rpcPort}`, token: tokenOf('admin') });
    await eventually('node2 leads', () => client.admin.transferLeadership('node2')).finally(() => client.close());
  });

  after(async () => {
    for (const redis of connections) redis.disconnect();
    await Promise.all(nodes.map((node) => node.kill()));
  });

  test('a script cannot flush, even if the leader first has to ask for its source', async () => {
    assert.deepEqual(await redisOf('admin', nodes[1]).script('EXISTS', digest), [0]);
    const app = redisOf('app');
    await assert.rejects(app.evalsha(digest, 0), denied);
    assert.match(String(await app.multi().eval(flush, 0).exec()), denied);
    assert.equal(await app.get('app:1'), 'kept');
  });

  test('the debugger cannot flush', async () => {
    const [app, key] = [redisOf('app'), 'app:2'];
    await app.set(key, 'kept');
    await app.auth(tokenOf('idle'));
    await app.script('DEBUG', 'SYNC');
    await app.auth(tokenOf('app'));
    await app.eval(flush, 0);
    // The script's reply follows this one, and ioredis does not expect it.
    await app.call('continue');
    assert.equal(await redisOf('app').get(key), 'kept');
  });

  test('a monitor sees no more commands after it switches to this role', async (context) => {
    const socket = connect(nodes[0]!.rpcPort, '127.0.0.1');
    context.after(() => socket.destroy());
    let received = '';
    socket.on('data', (chunk) => (received += chunk));
    socket.write(`AUTH ${tokenOf('admin')}\r\nMONITOR\r\nAUTH ${tokenOf('app')}\r\nECHO switched\r\n`);
    await eventually('the role has changed', () => received.includes('\r\nswitched'));
    await redisOf('admin').set('mail:1', 'private');
    socket.write('ECHO finished\r\n');
    await eventually('the last reply arrives', () => received.includes('\r\nfinished'));
    assert.doesNotMatch(received, /private/);
  });
});
