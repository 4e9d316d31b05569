import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createServer as createTlsServer } from 'node:tls';
import { Client } from '#client';
import { eventually, onlyInFullRun, TestCa, temporaryDirectory } from '#testing';
import { Cluster, clientBin, Node, run } from '../support/harness.ts';

/** Tests the error messages of the command line for wrong arguments and for an unhealthy cluster. */

const folder = temporaryDirectory('dcache-client-faults-');
const full = 'full-access-token-1';
const reader = 'read-only-token-22';
const listening: { server: Server; sockets: Set<Socket> }[] = [];
let ca: TestCa;
let plain: Cluster;
let secure: Node;

before(async () => {
  ca = new TestCa(folder, 'ca');
  const { cert, key } = ca.issue('secure');
  writeFileSync(join(folder, 'tokens'), `${full}\nread ${reader}\n`);
  secure = await Node.create('secure', [
    ...['--server-tls-cert-file', cert, '--server-tls-key-file', key],
    ...['--auth-token-file', join(folder, 'tokens')],
  ]);
  secure.start('--bootstrap');
  plain = await Cluster.start(1, ['--max-value-bytes', '8mb']);
  await using client = new Client({ address: addressOf(secure), token: full, tls: { ca: readFileSync(ca.cert) } });
  await eventually('the secure node serves', async () => (await client.set('first', 'x')) > 0);
});

after(async () => {
  await secure?.kill();
  await plain?.destroy();
  for (const { server, sockets } of listening) {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
});

function addressOf(node: Node): string {
  return `127.0.0.1:${node.rpcPort}`;
}

async function listen(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
  });
  listening.push({ server, sockets });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/**
 * Runs a command that must fail with this exit code. The single line on standard error must contain the address and
 * `said`.
 */
async function faulty(args: readonly string[], code: number, ...said: (string | RegExp)[]): Promise<void> {
  const got = await run(process.execPath, [clientBin, ...args]);
  const what = `${args.join(' ')}: ${got.stderr}`;
  assert.equal(got.code, code, what);
  assert.match(got.stderr, /^dcache-client: [^\n]+\n$/, `one line: ${what}`);
  assert.equal(got.stdout, '', what);
  for (const part of said)
    assert.ok(typeof part === 'string' ? got.stderr.includes(part) : part.test(got.stderr), what);
}

test('if TLS is missing on one side or a certificate does not match, the error names the flag to use', async () => {
  const node = plain.nodes[0]!;
  const trust = ['--tls-ca-file', ca.cert];
  await faulty(['--addr', addressOf(node), ...trust, 'get', 'k'], 5, addressOf(node), '--tls flags', '[no-tls]');
  await faulty(['--addr', addressOf(secure), 'get', 'k'], 5, addressOf(secure), '--tls-ca-file', '[wants-tls]');
  const untrusted = ['--addr', addressOf(secure), '--tls', 'get', 'k'];
  await faulty(untrusted, 5, addressOf(secure), '--tls-ca-file', '[certificate-untrusted]');
  const misnamed = ['--addr', addressOf(secure), ...trust, '--tls-server-name', 'other.test', 'get', 'k'];
  await faulty(misnamed, 5, addressOf(secure), 'other.test', 'DNS:localhost', '[certificate-wrong-name]');

  const shows = (certificate: { cert: string; key: string }, more = {}): Promise<string> =>
    listen(
      createTlsServer(
        { cert: readFileSync(certificate.cert), key: readFileSync(certificate.key), ALPNProtocols: ['h2'], ...more },
        (socket) => socket.on('error', () => {}),
      ),
    );
  const expired = await shows(ca.issue('expired', -1));
  await faulty(['--addr', expired, ...trust, 'get', 'k'], 5, expired, '[certificate-expired]');
  const demanding = await shows(ca.issue('demanding'), { requestCert: true, ca: readFileSync(ca.cert) });
  await faulty(['--addr', demanding, ...trust, 'get', 'k'], 5, demanding, '--tls-cert-file', '[certificate-wanted]');
});

test('a certificate for an IP address is accepted without a warning', async () => {
  const flags = ['--addr', addressOf(secure), '--tls-ca-file', ca.cert, '--token', full];
  assert.deepEqual(await run(process.execPath, [clientBin, ...flags, 'get', 'first']), {
    code: 0,
    stdout: 'x',
    stderr: '',
  });
});

test('the error distinguishes a Serf port from a port where nothing listens', { skip: onlyInFullRun }, async () => {
  const { serfAddress } = plain.nodes[0]!;
  await faulty(['--addr', serfAddress, 'get', 'k'], 5, serfAddress, '--rpc-port', '[not-grpc]');
  // The system never assigns this port to a program by chance, unlike a port that was free a moment ago.
  const address = '127.0.0.1:1';
  const commands = [['get', 'k'], ['set', 'k', 'v'], ['status'], ['snapshot-save', join(folder, 'none')], ['bench']];
  for (const command of commands)
    await faulty(['--addr', address, '--timeout', '60s', ...command], 5, address, 'ECONNREFUSED', '[refused]');
  assert.deepEqual(
    readdirSync(folder).filter((file) => file.startsWith('none')),
    [],
  );
});

test('with --json, errors are JSON with a code and a reason', { skip: onlyInFullRun }, async () => {
  const missing = join(folder, 'missing');
  const unreachable = { code: 'unavailable', reason: 'refused' };
  const cases: [args: string[], exitCode: number, error: object][] = [
    ...['get k', 'set k v', 'delete k', 'servers', 'status', 'transfer-leadership', 'leave n', 'bench'].map(
      (args): [string[], number, object] => [['--addr', '127.0.0.1:1', ...args.split(' ')], 5, unreachable],
    ),
    [['--addr', '127.0.0.1:1', 'snapshot-save', missing], 5, unreachable],
    [['--addr', addressOf(plain.nodes[0]!), 'snapshot-restore', missing], 1, { code: 'file', reason: undefined }],
    [['--addr', addressOf(plain.nodes[0]!), 'leave', 'nobody'], 3, { code: 'not-found', reason: undefined }],
    [['--tls-ca-file', missing, 'get', 'k'], 2, { code: 'bad-argument', reason: undefined }],
  ];
  for (const [args, exitCode, expected] of cases) {
    const got = await run(process.execPath, [clientBin, '--json', ...args]);
    assert.equal(got.code, exitCode, got.stderr);
    assert.equal(got.stdout, '');
    assert.match(got.stderr, /^[^\n]+\n$/);
    const { code, reason, message } = JSON.parse(got.stderr).error;
    assert.deepEqual({ code, reason }, expected, got.stderr);
    assert.ok(typeof message === 'string' && message.length > 10, got.stderr);
  }
});

test('errors in files of a flag name the flag and the file', async () => {
  const missing = join(folder, 'missing');
  for (const flag of ['--tls-ca-file', '--token-file']) await faulty([flag, missing, 'get', 'k'], 2, flag, missing);
  const notPem = join(folder, 'tokens');
  await faulty(['--tls-ca-file', notPem, 'get', 'k'], 2, `--tls-ca-file ${notPem}`, 'PEM');
  const [one, other] = [ca.issue('one'), ca.issue('other')];
  const unfit = ['--tls-cert-file', one.cert, '--tls-key-file', other.key, 'get', 'k'];
  await faulty(unfit, 2, `--tls-key-file ${other.key}`);
  await faulty(['--token', 'a b', 'get', 'k'], 2, '--token');
  const address = ['--addr', addressOf(plain.nodes[0]!)];
  await faulty([...address, 'set', 'k', '--file', missing], 1, missing, 'no such file');
  await faulty([...address, 'snapshot-restore', missing], 1, missing, 'no such file');
  const nowhere = join(missing, 'file');
  await faulty([...address, 'snapshot-save', nowhere], 1, `${nowhere} cannot be written`, /^(?!.*part-)/s);
});

test('the error for a missing, wrong or read-only token names the ways to pass a token', async () => {
  const flags = ['--addr', addressOf(secure), '--tls-ca-file', ca.cert];
  await faulty([...flags, 'get', 'k'], 1, addressOf(secure), '--token', 'DCACHE_TOKEN', '[unauthenticated]');
  const wrong = ['--token', 'some-other-token-3', 'get', 'k'];
  await faulty([...flags, ...wrong], 1, addressOf(secure), 'DCACHE_TOKEN', '[unauthenticated]');
  const onlyReads = ['--token', reader, 'set', 'k', 'v'];
  await faulty([...flags, ...onlyReads], 1, addressOf(secure), '--token', '[forbidden]');
});

test('the error for a key or a value above its limit contains the limit', async () => {
  const flags = ['--addr', addressOf(plain.nodes[0]!)];
  await faulty([...flags, 'set', 'k'.repeat(65_537), 'v'], 1, '65537', '65536', '[too-large]');
  const file = join(folder, 'value');
  for (const bytes of [8_388_609, 12_000_000, 33_554_433]) {
    writeFileSync(file, Buffer.alloc(bytes));
    await faulty([...flags, 'set', 'k', '--file', file], 1, '--max-value-bytes', '[too-large]');
  }
});

test('a key that is not valid UTF-8 is refused instead of being converted to another key', async () => {
  const client = (bytes: string): Promise<{ code: number | null; stdout: string; stderr: string }> => {
    const args = `--addr ${addressOf(plain.nodes[0]!)} set "$(printf '${bytes}')" v`;
    return run('sh', ['-c', `exec "${process.execPath}" "${clientBin}" ${args}`]);
  };
  const refused = await client('k\\377');
  assert.equal(refused.code, 2, refused.stderr);
  assert.match(refused.stderr, /^dcache-client: the argument "k\ufffd" is not valid UTF-8; [^\n]*\n$/);
  assert.equal((await plain.nodes[0]!.get('k%EF%BF%BD')).status, 404);
  assert.deepEqual(await client('k\\357\\277\\275'), { code: 0, stdout: '', stderr: '' });
  assert.equal((await plain.nodes[0]!.get('k%EF%BF%BD')).text, 'v');
});

test('SIGINT ends a benchmark, which prints the results until then', async () => {
  const child = spawn(process.execPath, [
    clientBin,
    '--addr',
    addressOf(plain.nodes[0]!),
    'bench',
    '--duration',
    '1h',
    '--json',
  ]);
  const ended = once(child, 'close');
  let stdout = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  await using client = new Client({ address: addressOf(plain.nodes[0]!) });
  await eventually('all keys are written', async () => (await client.get('dcache-bench-999')) !== undefined);
  // Only the writes of the measured part increase the revision.
  const { revision } = await client.admin.status();
  await eventually('it measures', async () => (await client.admin.status()).revision > revision + 100);
  child.kill('SIGINT');
  const [, signal] = await ended;
  assert.equal(signal, 'SIGINT', 'a shell sees that it was interrupted');
  assert.ok(JSON.parse(stdout).writes.operations > 0, stdout);
});

test('SIGINT while a snapshot is saved leaves the old file unchanged, and no temporary file', async () => {
  const node = plain.nodes[0]!;
  await using client = new Client({ address: addressOf(node) });
  for (let i = 0; i < 4; i++) await client.set(`large-${i}`, Buffer.alloc(900_000, i));
  // A proxy between client and server forwards half a megabyte, and then nothing more.
  let passed = 0;
  const stalls = await listen(
    createServer((socket) => {
      const onward = connect(node.rpcPort, '127.0.0.1');
      onward.on('error', () => {});
      socket.pipe(onward);
      onward.on('data', (chunk) => {
        passed += chunk.length;
        if (passed > 500_000) onward.pause();
        else socket.write(chunk);
      });
      socket.on('close', () => onward.destroy());
    }),
  );
  const file = join(folder, 'saved.dcache');
  writeFileSync(file, 'as it was');
  const child = spawn(process.execPath, [clientBin, '--addr', stalls, 'snapshot-save', file]);
  const ended = once(child, 'close');
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const beside = (): string[] => readdirSync(folder).filter((name) => name.startsWith('saved.dcache'));
  await eventually('it saves', () => beside().length === 2 && passed > 500_000);
  child.kill('SIGINT');
  const [, signal] = await ended;
  assert.equal(signal, 'SIGINT');
  assert.match(stderr, /^dcache-client: interrupted by SIGINT: .*saved\.dcache is unchanged\n$/);
  assert.deepEqual(beside(), ['saved.dcache']);
  assert.equal(readFileSync(file, 'utf8'), 'as it was');
});

test('SIGINT while the client waits for standard input ends it immediately, without an effect', async () => {
  const address = addressOf(plain.nodes[0]!);
  await using client = new Client({ address });
  await client.set('kept', Buffer.alloc(900_000));
  const saved: Uint8Array[] = [];
  for await (const chunk of client.admin.saveSnapshot()) saved.push(chunk);
  const begin = Buffer.concat(saved).subarray(0, 300_000);
  const cases = [
    { args: ['set', 'awaited'], input: Buffer.alloc(300_000), said: /nothing was written/ },
    { args: ['snapshot-restore', '-', '--replace'], input: begin, said: /nothing was restored/ },
  ];
  for (const { args, input, said } of cases) {
    const child = spawn(process.execPath, [clientBin, '--addr', address, ...args]);
    const ended = once(child, 'close');
    let stderr = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.stdin.on('error', () => {});
    // More than a pipe can hold. When it is written, the client has started to read.
    await new Promise((resolve) => child.stdin.write(input, resolve));
    child.kill('SIGINT');
    const [, signal] = await ended;
    assert.equal(signal, 'SIGINT', stderr);
    assert.match(stderr, said);
  }
  assert.equal(await client.get('awaited'), undefined);
  assert.ok(await client.get('kept'), 'nothing was replaced');
});

test('without a leader every command reports that, and the data of the node can still be read', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3);
  try {
    const leader = await cluster.leader();
    await using client = new Client({ address: addressOf(leader) });
    await client.set('k', 'v');
    const [left, ...others] = cluster.nodes as [Node, Node, Node];
    await eventually('it has the value', async () => (await left.get('k', 'local')).text === 'v');
    for (const node of others) await node.kill();
    await eventually('its leader is gone', async () => (await left.status()).leader === undefined);
    const flags = ['--addr', addressOf(left), '--timeout', '1s'];
    const told = [addressOf(left), 'no leader', 'node1, node2, node3', '[no-leader]'] as const;
    for (const command of [
      ['get', 'k'],
      ['set', 'k', 'x'],
      ['delete', 'k'],
    ])
      await faulty([...flags, ...command], 5, ...told);
    const got = await run(process.execPath, [clientBin, ...flags, 'get', 'k', '--consistency', 'local']);
    assert.deepEqual(got, { code: 0, stdout: 'v', stderr: '' });
    // The timeout of the client is longer than that of the server. So the outcome of the command is known.
    await faulty(['--addr', addressOf(left), 'transfer-leadership'], 5, '[no-leader]');
  } finally {
    await cluster.destroy();
  }
});
