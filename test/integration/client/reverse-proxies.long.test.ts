import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, before, type TestContext, test } from 'node:test';
import { Client } from '#client';
import { type Certificate, eventually, freePort, TestCa, temporaryDirectory } from '#testing';
import { Cluster, Node, ofCluster } from '../support/harness.ts';

const directory = temporaryDirectory('dcache-reverse-proxies-');
const token = 'the-token-behind-the-proxy-1';
let node: Node;
/** A node that requires TLS and a token. */
let secureNode: Node;
let ca: TestCa;
let certificate: Certificate;

before(async () => {
  ca = new TestCa(directory, 'ca');
  certificate = ca.issue('proxy');
  node = (await Node.create('node1')).start('--bootstrap');
  const tls = ['--server-tls-cert-file', certificate.cert, '--server-tls-key-file', certificate.key];
  secureNode = (await Node.create('proxy', [...tls, '--auth-token-file', file('tokens', token)])).start('--standalone');
  await using client = new Client({ address: `127.0.0.1:${node.rpcPort}` });
  await eventually('the node serves', async () => (await client.set('first', 'x')) > 0);
});

after(() => Promise.all([node?.kill(), secureNode?.kill()]));

function file(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

/** The arguments of each proxy. All allow few streams, and nginx replaces its connections after 50 requests. */
const proxies: Record<string, (plain: number, secure: number, ports: number[], usesTls: boolean) => string[]> = {
  nginx: (plain, secure, ports, usesTls) => {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
    const config = `daemon off; master_process off; pid nginx.pid; events {}
      http { access_log off; ${paths.join(' ')}
        upstream nodes { ${ports.map((port) => `server 127.0.0.1:${port};`).join(' ')} }
        add_header Content-Security-Policy "default-src 'self'; " always;
        server {
          listen 127.0.0.1:${plain} http2; listen 127.0.0.1:${secure} ssl http2;
          ssl_certificate ${certificate.cert}; ssl_certificate_key ${certificate.key};
          keepalive_requests 50; http2_max_concurrent_streams 8; client_max_body_size 0;
          grpc_ssl_verify on; grpc_ssl_trusted_certificate ${ca.cert}; grpc_ssl_name localhost;
          location / { grpc_pass ${usesTls ? 'grpcs' : 'grpc'}://nodes; }
        }
      }`;
    return ['-p', directory, '-e', 'stderr', '-c', file('nginx.conf', config)];
  },
  nghttpx: (plain, secure, ports, usesTls) => [
    `--conf=${file('nghttpx.conf', '')}`,
    `--frontend=127.0.0.1,${plain};no-tls`,
    `--frontend=127.0.0.1,${secure}`,
    ...ports.map((port) => `--backend=127.0.0.1,${port};;proto=h2${usesTls ? ';tls;sni=localhost' : ''}`),
    `--cacert=${ca.cert}`,
    '--single-process',
    '--no-ocsp',
    '--log-level=ERROR',
    '--padding=100',
    '--frontend-http2-max-concurrent-streams=8',
    '--frontend-http2-window-size=4096',
    '--frontend-http2-decoder-dynamic-table-size=0',
    '--frontend-http2-encoder-dynamic-table-size=256',
    certificate.key,
    certificate.cert,
  ],
  haproxy: (plain, secure, ports, usesTls) => {
    const pem = file('haproxy.pem', readFileSync(certificate.cert, 'utf8') + readFileSync(certificate.key, 'utf8'));
    const config = [
      'global\n maxconn 100\n tune.h2.max-concurrent-streams 8',
      'defaults\n mode http\n timeout connect 10s\n timeout client 1m\n timeout server 1m',
      `listen cache\n bind 127.0.0.1:${plain} proto h2\n bind 127.0.0.1:${secure} ssl crt ${pem} alpn h2`,
      ' balance roundrobin\n timeout connect 1s\n option redispatch 1',
      ...ports.map(
        (port) => ` server node${port} 127.0.0.1:${port} ${usesTls ? `ssl ca-file ${ca.cert} alpn` : 'proto'} h2\n`,
      ),
    ];
    return ['-db', '-f', file('haproxy.cfg', config.join('\n'))];
  },
};

const missing = (program: string) => spawnSync(program, ['-v']).error !== undefined && `there is no ${program}`;

async function startProxy(
  t: TestContext,
  program: string,
  nodes: readonly Node[],
): Promise<[plain: number, secure: number]> {
  const [plain, secure] = [await freePort(), await freePort()];
  const ports = nodes.map(({ rpcPort }) => rpcPort);
  const proxy = spawn(program, proxies[program]!(plain, secure, ports, nodes[0] === secureNode), {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exited = once(proxy, 'exit');
  t.after(() => proxy.kill('SIGKILL') && exited);
  return [plain, secure];
}

for (const program of Object.keys(proxies)) {
  const skip = missing(program);
  test(`all kinds of calls work through ${program}, and each write is applied once`, { skip }, async (t) => {
    for (const tls of [undefined, { ca: readFileSync(ca.cert) }]) {
      const [plain, secure] = await startProxy(t, program, [tls ? secureNode : node]);
      const options = {
        address: `127.0.0.1:${tls ? secure : plain}`,
        tls,
        token: tls && token,
        discover: false,
        timeoutMs: 60_000,
      };
      const prefix = `${program}:${tls ? 'secure' : 'plain'}:`;
      await using client = new Client(options);
      await eventually('the proxy serves', async () => (await client.servers()).length > 0);

      const sums = await Promise.all(Array.from({ length: 120 }, () => client.increment(`${prefix}count`)));
      assert.deepEqual([new Set(sums).size, Math.max(...sums)], [120, 120]);
      const large = randomBytes(1_200_000);
      await client.set(`${prefix}large`, large, { ttl: '1h' });
      assert.ok((await client.get(`${prefix}large`))!.equals(large));
      await assert.rejects(client.set(`${prefix}large`, 'x', { ifAbsent: true }), { code: 'precondition-failed' });

      const onStart = (): void => void client.set(`${prefix}watched`, '');
      for await (const { key } of client.watch({ prefix, onStart })) {
        assert.equal(String(key), `${prefix}watched`);
        break;
      }
      assert.deepEqual(await client.get(`${prefix}watched`), Buffer.alloc(0));

      // A new client has a new connection, which nginx does not replace during the streams.
      await using other = new Client({ ...options, near: { maxBytes: 100_000, level: 'lease', prefix } });
      const chunks: Uint8Array[] = [];
      for await (const chunk of other.admin.saveSnapshot()) chunks.push(chunk);
      await client.delete(`${prefix}large`);
      await other.admin.restoreSnapshot(Readable.from(chunks), { replace: true });
      assert.equal(await client.delete(`${prefix}large`), true);

      const read = () => other.get(`${prefix}count`);
      // Only hits return the same object.
      await eventually('the near cache has a lease', async () => Object.is(await read(), await read()));
      await client.increment(`${prefix}count`);
      assert.equal((await read())?.toString('utf8'), '121');
    }
  });
}

test('behind HAProxy and nginx, every outcome during a leader crash agrees with the stored data', {
  skip: missing('haproxy') || missing('nginx') || ofCluster.skip,
}, async (t) => {
  const cluster = await Cluster.start(3);
  t.after(() => cluster.destroy());
  const outcomes = new Map<string, string>();
  const loops: Promise<void>[] = [];
  let isOver = false;
  t.after(() => (isOver = true));
  for (const program of ['haproxy', 'nginx']) {
    const [port] = await startProxy(t, program, cluster.nodes);
    const client = new Client({ address: `127.0.0.1:${port}`, discover: false, timeoutMs: 120_000 });
    t.after(() => client.close());
    await eventually('the proxy serves', async () => (await client.set('first', 'x')) > 0);
    const writeImpatiently = async (timeoutMs: number): Promise<void> => {
      for (let at = 0; !isOver; at++) {
        const key = `${program}:${timeoutMs}:${at}`;
        outcomes.set(
          key,
          await client.increment(key, 1, { timeoutMs }).then(
            () => 'applied',
            (error) => error.code,
          ),
        );
      }
    };
    const writeInOrder = async (): Promise<void> => {
      for (let at = 0; !isOver; at += 10) {
        const calls = [
          client.set(program, `${at}`),
          client.increment(program),
          client.increment(program),
          client.get(program),
        ];
        assert.deepEqual((await Promise.all(calls)).slice(1).map(Number), [at + 1, at + 2, at + 2]);
      }
    };
    loops.push(writeInOrder(), ...[40, 100, 300, 1_000].map(writeImpatiently));
  }
  const progress = (): Promise<unknown> => {
    const { size } = outcomes;
    return eventually(
      'writes succeed',
      async () => [...outcomes.values()].slice(size).filter((one) => one === 'applied').length > 50,
    );
  };
  await progress();
  await (await cluster.leader()).kill();
  await progress();
  isOver = true;
  await Promise.all(loops);
  await using direct = new Client({
    address: cluster.nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`),
    timeoutMs: 60_000,
  });
  const counts: Record<string, number> = {};
  await Promise.all(
    [...outcomes].map(async ([key, outcome]) => {
      const allowed = { applied: [1], 'unknown-outcome': [0, 1] }[outcome] ?? [0];
      assert.ok(allowed.includes(Number((await direct.get(key)) ?? 0)), `${key}: ${outcome}`);
      counts[outcome] = (counts[outcome] ?? 0) + 1;
    }),
  );
  t.diagnostic(JSON.stringify(counts));
});
