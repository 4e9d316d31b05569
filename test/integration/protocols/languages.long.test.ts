/** Two teams use one cluster from Go, Python and ccache, with the commands of docs/languages.md. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { type Certificate, eventually, onlyInFullRun, TestCa, temporaryDirectory } from '#testing';
import { codeOf } from '../support/failover-recipes.ts';
import { Cluster, clientBin, Node, run } from '../support/harness.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const missing = ['protoc-gen-go-grpc', 'ccache'].find((program) => !existsSync(`/usr/bin/${program}`));
const skip = onlyInFullRun || (!process.env['DCACHE_CI'] && missing !== undefined && `${missing} is not installed`);
const tokenOf = (team: string): string => `${team}-secret-0123456789`;

test('teams share a cluster from Go, Python and ccache, also after a node has failed', {
  skip,
  timeout: 600_000,
}, async (context) => {
  const folder = temporaryDirectory('dcache-languages-');
  const cwd = join(folder, 'src/example');
  cpSync(join(root, 'examples/languages'), cwd, { recursive: true });
  const serviceConfig = JSON.parse(readFileSync(join(cwd, 'service-config.json'), 'utf8'));
  assert.deepEqual(serviceConfig, JSON.parse(codeOf('grpc.md', 'Failover', 'json')));
  const teams = Object.entries({ shop: 'shop:', ci: 'ci/', retired: 'old:' });
  const lines = teams.map(([name, prefix]) => `name=${name} role=write prefix=${prefix} ${tokenOf(name)}`);
  writeFileSync(join(folder, 'tokens'), [tokenOf('admin'), ...lines].join('\n'));
  const ca = new TestCa(folder, 'nodes');
  const flagsOf = ({ cert, key }: Certificate): string[] => [
    ...['--auth-token-file', join(folder, 'tokens'), '--peer-tls-ca-file', ca.cert],
    ...['server', 'peer'].flatMap((side) => [`--${side}-tls-cert-file`, cert, `--${side}-tls-key-file`, key]),
  ];
  const nodes = await Promise.all(
    ['node1', 'node2', 'node3'].map((name) => Node.create(name, flagsOf(ca.issue(name)))),
  );
  context.after(() => new Cluster(nodes).destroy());
  for (const node of nodes) node.start(...(node === nodes[0] ? ['--bootstrap'] : ['--join', nodes[0]!.serfAddress]));
  const envOf = (team: string) => ({
    DCACHE_CLIENT_ADDR: nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`).join(),
    DCACHE_CLIENT_CA_FILE: ca.cert,
    DCACHE_TOKEN: tokenOf(team),
    SERVER_NAME: 'localhost',
    PROTO: join(root, 'packages/protocol/proto'),
    // Use Debian's packages instead of downloading modules. Its gRPC retries only on request.
    ...{ PATH: `/usr/bin:${process.env['PATH']}`, GO111MODULE: 'off', GOPATH: `${folder}:/usr/share/gocode` },
    ...{ GOCACHE: join(folder, 'go'), GRPC_GO_RETRY: 'on' },
  });
  const shell = async (team: string, script: string): Promise<string> => {
    // With a socket as its input, Bash can read ~/.bashrc, which may select another Python.
    const { stdout, stderr } = await run('bash', ['--norc', '-ec', script], { cwd, env: envOf(team) });
    return stdout + stderr;
  };
  const client = async (...args: string[]): Promise<string> => {
    const { stdout, stderr } = await run(clientBin, args, { env: envOf('admin') });
    assert.equal(stderr, '');
    return stdout;
  };
  await eventually('there are three voters', async () => (await client('servers')).match(/"Voter"/g)?.length === 3);

  const python = codeOf('languages.md', 'Python', 'sh');
  const go = `${codeOf('languages.md', 'Go', 'sh')} go run client.go ci/report`;
  const read = `read ${5 * 1_048_576} bytes\n`;
  assert.deepEqual([await shell('shop', python), await shell('ci', go)], [read, read]);
  assert.match(await shell('ci', python), /PERMISSION_DENIED.*begin with ci\//s);
  assert.match(await shell('shop', go), /PermissionDenied.*begin with shop:/);

  // ccache has no TLS, so it connects through a local tunnel.
  const tunnel = createServer((socket) => {
    const upstream = connect({ port: nodes[1]!.rpcPort, host: '127.0.0.1', ca: readFileSync(ca.cert) });
    socket
      .on('error', () => upstream.destroy())
      .pipe(upstream.on('error', () => socket.destroy()))
      .pipe(socket);
  }).listen(0, '127.0.0.1');
  context.after(() => tunnel.close());
  await once(tunnel, 'listening');
  const storage = `http://ci:${tokenOf('ci')}@127.0.0.1:${(tunnel.address() as AddressInfo).port}/ci/ccache`;
  const build = `export CCACHE_DIR=$(mktemp -d -p .) CCACHE_REMOTE_STORAGE='${storage}'; ccache gcc -c one.c; ccache --print-stats`;
  writeFileSync(join(cwd, 'one.c'), 'int one(void) { return 1; }\n');
  assert.match(await shell('ci', build), /^remote_storage_hit\t0$/m);
  assert.match(await shell('ci', build), /^remote_storage_hit\t[1-9]/m);
  assert.match(await client('callers'), /^ci +write +ci\/ +- +- +\d+ +\d+ +\d+\.\d% .*\nshop .*\nretired .* unused$/m);

  await nodes[0]!.kill();
  await eventually('there is a new leader', async () => /node[23].*is_leader:true/.test(await client('servers')));
  assert.deepEqual([await shell('shop', python), await shell('ci', go)], [read, read]);
});
