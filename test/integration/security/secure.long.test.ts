import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { eventually, freePort, TestCa, temporaryDirectory } from '#testing';
import { Cluster, clientBin, dcacheBin, http, Node, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const isMissing = spawnSync('openssl', ['version']).error !== undefined;
if (isMissing && process.env['DCACHE_CI'])
  throw new Error('openssl is not installed; on Debian: apt-get install openssl');
const skip = isMissing ? 'openssl is not on the PATH' : false;

const folder = temporaryDirectory('dcache-secure-');
const full = 'full-access-token-1';
const reader = 'read-only-token-22';
let nodesCa: TestCa;
let clientsCa: TestCa;
let cluster: Cluster;
const serfKey = Buffer.alloc(32, 7).toString('base64');

/** The flags of a node in the cluster. `name` is the name in its certificate. */
function flagsOf(name: string): string[] {
  const own = nodesCa.issue(name);
  copyFileSync(own.cert, join(folder, `${name}.pem`));
  copyFileSync(own.key, join(folder, `${name}.key`));
  return [
    ...['--server-tls-cert-file', join(folder, `${name}.pem`), '--server-tls-key-file', join(folder, `${name}.key`)],
    ...['--peer-tls-cert-file', join(folder, `${name}.pem`), '--peer-tls-key-file', join(folder, `${name}.key`)],
    ...['--peer-tls-ca-file', nodesCa.cert, '--auth-token-file', join(folder, 'tokens'), '--encrypt', serfKey],
  ];
}

/** Sends a request with curl, with a token. */
function curl(node: Node, path: string, ...args: string[]) {
  return run('curl', [
    '-sS',
    '--cacert',
    nodesCa.cert,
    '-w',
    '\n%{http_code}',
    ...args,
    `https://127.0.0.1:${node.rpcPort}${path}`,
  ]);
}

const bearer = (token: string): string[] => ['-H', `authorization: Bearer ${token}`];

before(async () => {
  if (isMissing) return;
  nodesCa = new TestCa(folder, 'nodes');
  clientsCa = new TestCa(folder, 'clients');
  writeFileSync(join(folder, 'tokens'), `${full}\nread ${reader}\n`);
  const nodes: Node[] = [];
  for (const name of ['node1', 'node2', 'node3']) nodes.push(await Node.create(name, flagsOf(name)));
  cluster = new Cluster(nodes);
  nodes[0]!.start('--bootstrap');
  for (const node of nodes.slice(1)) node.start('--join', nodes[0]!.serfAddress);
  await eventually('three voters over TLS', async () => {
    const { stdout } = await curl(nodes[2]!, '/-/servers', ...bearer(reader));
    return stdout.match(/"voteStatus":"Voter"/g)?.length === 3;
  });
});

after(() => cluster?.destroy());

test('with TLS and a token, a value can be written on one node and read on another', { skip }, async () => {
  const [first, second] = cluster.nodes as [Node, Node];
  assert.match((await curl(first, '/k', '-d', 'v', ...bearer(full))).stdout, /\n200$/);
  assert.equal((await curl(second, '/k', ...bearer(reader))).stdout, 'v\n200');
});

test('the TLS port refuses plaintext with an explanation', { skip }, async () => {
  const answer = await http(cluster.nodes[0]!.rpcPort, 'GET', '/k');
  assert.equal(answer.status, 400);
  assert.equal(answer.text, 'this port requires TLS; use https://\n');
  const node = cluster.nodes[0]!;
  for (let left = 3; left > 0; left--) {
    const wire = new RespWire(node.rpcPort);
    assert.equal(await wire.send('AUTH', full), '-ERR this port requires TLS; use rediss://\r\n');
    wire.close();
  }
  connectHttp2(`http://127.0.0.1:${node.rpcPort}`).on('error', () => {});
  await eventually('the node logs the gRPC client', () => node.output.includes('rejected a plaintext gRPC client'));
  const warnings = node.output.match(/"from":"127\.0\.0\.1".*rejected a plaintext Redis client/g)?.length ?? 0;
  // Each I/O thread limits its own warnings.
  assert.ok(warnings >= 1 && warnings <= (Number(process.env['DCACHE_IO_THREADS']) || 1), `${warnings} warnings`);
  assert.ok(!node.output.includes(full));
});

test('ALPN offers HTTP/2 and HTTP/1.1', { skip }, async () => {
  for (const protocol of ['h2', 'http/1.1']) {
    const chosen = await new Promise((resolve, reject) => {
      const socket = connectTls(
        { port: cluster.nodes[0]!.rpcPort, host: '127.0.0.1', ALPNProtocols: [protocol], rejectUnauthorized: false },
        () => {
          resolve(socket.alpnProtocol);
          socket.destroy();
        },
      );
      socket.on('error', reject);
    });
    assert.equal(chosen, protocol);
  }
  const { stdout } = await curl(cluster.nodes[1]!, '/-/live', '--http1.1');
  assert.match(stdout, /"live":true/);
});

test('a request without a token gets 401, a read-only token cannot write, and probes need no token', {
  skip,
}, async () => {
  const [first] = cluster.nodes as [Node];
  assert.match((await curl(first, '/k')).stdout, /requires a token.*\n\n401$/);
  assert.match(
    (await curl(first, '/k', ...bearer('some-other-token-3'))).stdout,
    /the token is not valid for this server\n\n401$/,
  );
  assert.match((await curl(first, '/k', '-d', 'x', ...bearer(reader))).stdout, /may only read\n\n403$/);
  assert.match((await curl(first, '/-/status')).stdout, /401$/);
  assert.match((await curl(first, '/-/ready')).stdout, /"ready":true\}\n\n200$/);
  assert.equal((await curl(first, '/k', ...bearer(reader))).stdout, 'v\n200');
});

test('a node without a certificate, or with one of another CA, cannot become a peer', { skip }, async () => {
  const first = cluster.nodes[0]!;
  const peerCa = ['--peer-tls-ca-file', nodesCa.cert];
  const cases: [string, string[], RegExp][] = [
    [
      'stranger',
      [...withCertificate(new TestCa(folder, 'elsewhere').issue('stranger')), ...peerCa],
      /no certificate from a trusted CA|--peer-tls-cert-file/,
    ],
    ['plain', ['--insecure'], /the peer may require TLS/],
  ];
  for (const [name, tls, why] of cases) {
    const node = await Node.create(name, [...tls, '--encrypt', serfKey]);
    const said = cluster.nodes.map((one) => one.output.length);
    node.start('--join', first.serfAddress);
    try {
      await eventually(`${name} is refused`, () =>
        cluster.nodes.some((one, i) => /cannot reach a peer|rejected a peer/.test(one.output.slice(said[i]))),
      );
      await eventually(`${name} says so itself`, () => /cannot reach a peer/.test(node.output));
      assert.match(node.output, why);
      const { stdout } = await curl(first, '/-/servers', ...bearer(reader));
      assert.doesNotMatch(stdout, new RegExp(`"id":"${name}"`), 'it is not even a learner');
    } finally {
      await node.stop();
    }
  }
});

test('replaced certificates and tokens take effect without a restart', { skip }, async () => {
  const first = cluster.nodes[0]!;
  const shown = async (): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = connectTls({ port: first.rpcPort, host: '127.0.0.1', rejectUnauthorized: false }, () => {
        resolve(socket.getPeerCertificate().fingerprint256);
        socket.destroy();
      });
      socket.on('error', reject);
    });
  const old = await shown();
  const renewed = nodesCa.issue('node1');
  copyFileSync(renewed.cert, join(folder, 'node1.pem'));
  copyFileSync(renewed.key, join(folder, 'node1.key'));
  writeFileSync(join(folder, 'tokens'), `${full}\n`);
  first.signal('SIGHUP');
  await eventually('the new certificate is shown', async () => (await shown()) !== old);
  await eventually('every node forgets the token', async () => {
    const answers = await Promise.all(cluster.nodes.map((node) => curl(node, '/k', ...bearer(reader))));
    return answers.every(({ stdout }) => stdout.endsWith('401'));
  });
  assert.equal((await curl(first, '/k', ...bearer(full))).stdout, 'v\n200');
});

test('every node and the client report a member that could not restart', { skip }, async () => {
  const [first, second] = cluster.nodes as [Node, Node];
  const file = join(folder, 'node2.pem');
  const valid = readFileSync(file);
  const flags = ['--addr', `localhost:${first.rpcPort}`, '--tls-ca-file', nodesCa.cert, '--token', full];
  const status = async (): Promise<string> => (await run(process.execPath, [clientBin, ...flags, 'status'])).stdout;
  const statusOf = async (node: Node) =>
    JSON.parse((await curl(node, '/-/status', ...bearer(full))).stdout.replace(/\d+$/, ''));
  copyFileSync(nodesCa.issue('node2', -1).cert, file);
  const warning = /^node2: a restart would fail, because --server-tls-cert-file .* expired on/m;
  for (const node of cluster.nodes)
    await eventually('the node shows the warning', async () => {
      const { toleratedFailures, warnings = [] } = (await statusOf(node)).faultTolerance;
      return toleratedFailures === 0 && warning.test(warnings.join('\n'));
    });
  assert.match((await statusOf(second)).warnings.join('\n'), warning);
  assert.equal((await status()).match(new RegExp(warning, 'gm'))?.length, 1);
  const { stdout: metrics } = await curl(second, '/-/metrics', ...bearer(full));
  const expiry = /^dcache_certificate_expiry_timestamp_seconds\{flag="server-tls-cert-file"\} (\d+)$/m.exec(metrics);
  assert.equal(Math.round((Number(expiry![1]) - Date.now() / 1_000) / 86_400), 2);
  writeFileSync(file, valid);
  await eventually('the warning ends', async () => (await statusOf(first)).faultTolerance.toleratedFailures === 1);
});

test("the manual's certificates pass strict verification, and its tokens fit into a URL", { skip }, async () => {
  const manual = readFileSync(new URL('../../../docs/cluster.md', import.meta.url), 'utf8');
  const [secrets, nodes] = [...manual.matchAll(/```sh\n([^`]*)```/g)].map(([, code]) => code!);
  const verify = ['sslserver', 'sslclient'].map(
    (purpose) => `openssl verify -x509_strict -purpose ${purpose} -CAfile ca.pem node1/node.pem >&2`,
  );
  const tarball = /dcache-[\d.]+tgz/.exec(manual)![0];
  const script = [`touch ${tarball}; scp() { :; }`, secrets, nodes, ...verify, 'cat *.token'].join('\n');
  const { code, stdout, stderr } = await run('bash', ['--norc', '-ec', script], {
    cwd: temporaryDirectory('dcache-manual-'),
  });
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^(\w{16,}\n){3}$/);
});

test('with a CA for clients, a client without a certificate of that CA cannot connect', { skip }, async () => {
  const own = nodesCa.issue('mutual');
  const node = await Node.create('mutual', [...withCertificate(own), '--server-tls-ca-file', clientsCa.cert]);
  node.start('--bootstrap');
  try {
    const client = clientsCa.issue('client');
    const shown = ['--cert', client.cert, '--key', client.key];
    await eventually('it is ready', async () => (await curl(node, '/-/ready', ...shown)).stdout.endsWith('200'));
    assert.match((await curl(node, '/k', '-d', 'v', ...shown)).stdout, /\n200$/);
    assert.notEqual((await curl(node, '/k')).code, 0);
    const other = nodesCa.issue('client');
    assert.notEqual((await curl(node, '/k', '--cert', other.cert, '--key', other.key)).code, 0);
  } finally {
    await node.kill();
  }
});

test('with CAs for clients and for peers, certificates of both are accepted, as the documented probe needs', {
  skip,
}, async () => {
  const own = nodesCa.issue('both');
  const ca = ['--server-tls-ca-file', clientsCa.cert, '--peer-tls-ca-file', nodesCa.cert];
  const node = await Node.create('both', [...withCertificate(own), ...ca]);
  const manual = readFileSync(fileURLToPath(new URL('../../../docs/security.md', import.meta.url)), 'utf8');
  const { readinessProbe } = parse(/```yaml\n([\s\S]*?)```/.exec(manual)![1]!);
  const [, ...args] = (readinessProbe.exec.command as string[]).map((word) =>
    word
      .replace('/tls/nodes-ca.pem', nodesCa.cert)
      .replace('/tls/node.pem', own.cert)
      .replace('/tls/node.key', own.key)
      .replace('9200', String(node.rpcPort)),
  );
  const probe = async () => (await run(process.execPath, args)).code;
  node.start('--bootstrap');
  try {
    await eventually('the probe says ready', async () => (await probe()) === 0);
    for (const { cert, key } of [clientsCa.issue('client'), nodesCa.issue('node9')])
      assert.match((await curl(node, '/k', '-d', 'v', '--cert', cert, '--key', key)).stdout, /\n200$/);
    const other = new TestCa(folder, 'strangers').issue('client');
    assert.notEqual((await curl(node, '/k', '--cert', other.cert, '--key', other.key)).code, 0);
    assert.notEqual((await curl(node, '/-/live')).code, 0, 'a probe without a certificate');
  } finally {
    await node.kill();
  }
  assert.equal(await probe(), 1);
});

test('unusable files, and unprotected listening on all addresses, are refused with an error of one line', {
  skip,
}, async () => {
  const good = nodesCa.issue('x');
  const expired = nodesCa.issue('x', -1);
  const cases: [string[], RegExp][] = [
    [withCertificate(expired), /--server-tls-cert-file .* expired on .*; renew the certificate/],
    [withCertificate({ cert: good.cert, key: expired.key }), /cannot be used: .*mismatch/],
    [['--server-tls-cert-file', good.cert], /--server-tls-cert-file and --server-tls-key-file must be used together/],
    [withCertificate({ cert: join(folder, 'nothing'), key: good.key }), /nothing cannot be read/],
    [withCertificate({ cert: join(folder, 'tokens'), key: good.key }), /tokens contains no certificate in PEM format/],
    [
      ['--id', 'y', ...withCertificate(good), '--peer-tls-ca-file', nodesCa.cert],
      /--server-tls-cert-file .* is not valid for this node: it has the names x, localhost, but .* must match --id y\b/,
    ],
    [['--peer-tls-ca-file', nodesCa.cert], /TLS requires --server-tls-cert-file/],
    [['--encrypt', 'short'], /--encrypt cannot be used: .*it must be 16, 24 or 32 bytes in base64/],
    [['--encrypt', 'YWI='], /--encrypt cannot be used: the key is 2 bytes; it must be 16, 24 or 32 bytes in base64\n$/],
    [['--auth-token-file', join(folder, 'nothing')], /--auth-token-file .*nothing cannot be read/],
    [
      ['--addr', '0.0.0.0:0'],
      /binds to 0\.0\.0\.0, which other machines can reach, without authenticating its clients; .*--insecure/,
    ],
  ];
  for (const [args, message] of cases) {
    const port = String(await freePort());
    const { code, stderr } = await run(process.execPath, [dcacheBin, '--http', '--rpc-port', port, ...args]);
    assert.equal(code, 1, args.join(' '));
    assert.match(stderr, message);
    assert.match(stderr, /^dcache: .*\n$/, 'one line');
  }
});

function withCertificate({ cert, key }: { cert: string; key: string }): string[] {
  return [
    ...['--server-tls-cert-file', cert, '--server-tls-key-file', key],
    ...['--peer-tls-cert-file', cert, '--peer-tls-key-file', key],
  ];
}
