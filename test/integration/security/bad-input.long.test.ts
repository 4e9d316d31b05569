import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { clientBin, dcacheBin, http, Node, run } from '../support/harness.ts';

let node: Node;

before(async () => {
  node = await Node.create('single', ['--max-value-bytes', '1000']);
  node.start('--bootstrap');
  await eventually('the node is ready', async () => (await node.status()).isReady);
});

after(() => node.kill());

const dcache = (...args: string[]) => run(process.execPath, [dcacheBin, ...args]);

test('a server without any protocol to serve reports it', async () => {
  const { code, stderr } = await dcache('--bootstrap', '--no-http', '--no-grpc', '--no-resp');
  assert.equal(code, 1);
  assert.match(stderr, /^dcache: at least one protocol must be enabled; use --grpc, --http or --resp\n$/);
});

test('the error for a port in use names the port, for RPC and Serf', async () => {
  const free = await freePort();
  const rpc = await dcache('--http', '--addr', `127.0.0.1:${free}`, '--rpc-port', String(node.rpcPort));
  assert.equal(rpc.code, 1);
  assert.match(rpc.stderr, new RegExp(`^dcache: .*127.0.0.1:${node.rpcPort}.*\\n$`));
  assert.match(rpc.stderr, /taken|in use/);
  const serf = await dcache('--http', '--addr', node.serfAddress, '--rpc-port', String(free));
  assert.equal(serf.code, 1);
  assert.match(serf.stderr, new RegExp(`^dcache: .*127.0.0.1:${node.serfPort}.*\\n$`));
  assert.match(serf.stderr, /taken|in use/);
});

test('wrong flags are refused with one line that describes the allowed values', async () => {
  const cases: [string[], RegExp][] = [
    [['--http', '--addr', 'nonsense'], /--addr must be host:port, .* got "nonsense"/],
    [['--http', '--join', 'a:b'], /--join must be host:port, .* got "a:b"/],
    [['--http', '--rpc-port', '70000'], /--rpc-port must be an integer from 0 to 65535, got 70000/],
    [['--http', '--in-memory=perhaps'], /--in-memory must be true or false, got "perhaps"/],
    [['--http', '--eviction', 'random'], /--eviction must be one of sieve, s3fifo, fifo, volatile, none, got "random"/],
    [['--http', '--max-bytes', 'lots'], /--max-bytes must be a size, .* got "lots"/],
    [['--nonsense'], /unknown option '--nonsense'/],
  ];
  for (const [args, message] of cases) {
    const { code, stderr } = await dcache(...args);
    assert.equal(code, 1, args.join(' '));
    assert.match(stderr, message);
    assert.doesNotMatch(stderr, /\n {4}at /, 'no stack trace');
  }
});

test('both spellings of a flag work, and so does --help', async () => {
  for (const flag of ['-h', '--help', '-help']) {
    const { code, stdout } = await dcache(flag);
    assert.equal(code, 0);
    assert.match(stdout, /--in-memory/);
  }
  assert.match((await dcache('-addr', 'x', '-http')).stderr, /--addr must be .* got "x"/);
  assert.match((await dcache('-serf-addr', 'x', '-http')).stderr, /--serf-addr must be .* got "x"/);
});

test('an empty key gets 400, a value above the limit 413, and the node continues to work', async () => {
  const empty = await http(node.rpcPort, 'POST', '/', { body: 'x' });
  assert.equal(empty.status, 400);
  assert.match(empty.text, /the key is empty; a key must be 1 to 65536 bytes/);
  const large = await http(node.rpcPort, 'POST', '/large', { body: Buffer.alloc(1001) });
  assert.equal(large.status, 413);
  assert.match(large.text, /1001 bytes; at most 1000 are allowed \(--max-value-bytes\)/);
  assert.equal((await node.get('large')).status, 404);
  assert.equal((await node.set('fits', Buffer.alloc(1000))).status, 200);
  assert.equal((await node.set('nothing', '')).status, 200);
  assert.equal((await node.get('nothing')).text, '');
});

test('a value above the limit without a Content-Length gets 413, too', async () => {
  const chunk = `${(2000).toString(16)}\r\n${'x'.repeat(2000)}\r\n0\r\n\r\n`;
  const answer = await raw(`POST /k HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n${chunk}`);
  assert.match(answer, /^HTTP\/1.1 413 /);
  assert.match(answer, /at most 1000 are allowed/);
});

test('incomplete bodies, broken requests and random bytes do no harm', async () => {
  await raw('POST /cut HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nabc');
  assert.equal((await node.get('cut')).status, 404);
  assert.match(await raw('GET /k HTTP/1.1\r\nBroken Header\r\n\r\n'), /^HTTP\/1.1 400 /);
  await raw('\x00\x01\x02\x03');
  await raw(`PUT ${'x'.repeat(300_000)}`);
  assert.ok((await node.status()).isReady);
});

test('an unknown method gets 405 with the allowed ones, a broken escape sequence 400', async () => {
  const patch = await http(node.rpcPort, 'PATCH', '/k');
  assert.equal(patch.status, 405);
  assert.equal(patch.headers.allow, 'GET, HEAD, POST, PUT, DELETE');
  assert.equal((await http(node.rpcPort, 'GET', '/%4')).status, 400);
  assert.equal((await http(node.rpcPort, 'GET', '/-/nothing')).status, 404);
});

test('a page of another origin may not write', async () => {
  const headers = { origin: 'http://evil.example' };
  const answer = await http(node.rpcPort, 'POST', '/evil', { body: 'x', headers });
  assert.equal(answer.status, 403);
  assert.equal((await node.get('evil')).status, 404);
});

test('a join address that does not respond is reported, and tried until a node responds', {
  skip: onlyInFullRun,
}, async () => {
  const [late, early] = [await Node.create('late'), await Node.create('early')];
  early.start('--join', late.serfAddress);
  try {
    await eventually('it says so', () => early.output.includes(`cannot reach any peer at ${late.serfAddress}`));
    const refused = await http(early.rpcPort, 'POST', '/k', { body: 'v' });
    assert.equal(refused.status, 503);
    assert.match(refused.text, /no leader accepted the request within 5000 ms; nothing was done/);
    late.start('--bootstrap');
    await eventually('both are voters', async () => {
      const { servers, isReady } = await early.status();
      return isReady && servers.length === 2 && servers.every((server) => server.voteStatus === 'Voter');
    });
    assert.equal((await early.set('k', 'v')).status, 200);
  } finally {
    await Promise.all([late.kill(), early.kill()]);
  }
});

test('a node without --bootstrap and --join immediately reports what it waits for, and other nodes can still join it', async () => {
  const [lonely, founder] = [await Node.create('lonely'), await Node.create('founder')];
  lonely.start();
  try {
    await eventually('it says so', () => lonely.output.includes('neither --bootstrap nor --join was given, '));
    assert.match(lonely.output, new RegExp(`a cluster member contacts it at ${lonely.serfAddress}`));
    founder.start('--bootstrap', '--join', lonely.serfAddress);
    await eventually('it is taken in', async () => (await lonely.status()).isReady);
  } finally {
    await Promise.all([lonely.kill(), founder.kill()]);
  }
});

test('a node that stops before it has joined a cluster does not report that it left one', async () => {
  const lonely = await Node.create('lonely');
  lonely.start();
  await eventually('it runs', () => lonely.output.includes('"started"'));
  assert.equal(await lonely.stop(), 0);
  assert.match(lonely.output, /stopping; this node did not belong to a cluster/);
  assert.doesNotMatch(lonely.output, /left the cluster/);
});

test('the error for joining at the RPC port explains the port in one line, without a stack trace', async () => {
  const astray = await Node.create('astray');
  astray.start('--join', `127.0.0.1:${node.rpcPort}`);
  try {
    await eventually('it says so', () => astray.output.includes('cannot reach any peer at'));
    const line = astray.output.split('\n').find((one) => one.includes('cannot reach any peer at')) ?? '';
    assert.match(line, /use the port of the other node's --addr, not its --rpc-port/);
    assert.doesNotMatch(line, /stack|node\.js/);
  } finally {
    await astray.kill();
  }
});

test('a node whose name is in use reports it once, in the last line of its log', async () => {
  const twin = await Node.create(node.name);
  twin.start('--join', node.serfAddress);
  assert.equal(await twin.exited(), 1);
  const { level, msg } = JSON.parse(twin.output.trimEnd().split('\n').at(-1)!);
  assert.equal(level, 60);
  assert.equal(msg, `another live node in the cluster is named ${node.name}; give this node a different --id`);
  assert.equal(twin.output.split('another live node').length, 2, twin.output);
});

test('the error for an unusable data directory contains the reason', async () => {
  const folder = temporaryDirectory('dcache-test-');
  const file = join(folder, 'file');
  await writeFile(file, 'not a directory');
  // In /proc, creating a folder fails with another error than in a folder without write permission.
  for (const [path, reason] of [
    [file, 'it is a file, not a directory'],
    [join(file, 'below'), 'ENOTDIR'],
    ['/proc/dcache-test', ''],
  ] as const) {
    const { code, stderr } = await dcache('--http', '--rpc-port', '0', '--in-memory=false', '--data-dir', path);
    assert.equal(code, 1);
    assert.match(stderr, new RegExp(`^dcache: --data-dir ${path} cannot be used: .*${reason}.*\\n$`));
  }
});

test('a durable node without --data-dir warns that it uses a temporary folder', async () => {
  const folder = temporaryDirectory('dcache-test-');
  // The folder belongs to another node, so that the program ends by itself.
  await mkdir(join(folder, 'dcache'));
  await writeFile(join(folder, 'dcache', 'dcache.json'), '{"format":1,"name":"other"}');
  const args = [dcacheBin, '--http', '--id', 'me', '--rpc-port', '0', '--in-memory=false'];
  const { stderr } = await run(process.execPath, args, { env: { TMPDIR: folder } });
  const { level, msg } = JSON.parse(stderr.split('\n')[0]!);
  assert.equal(level, 40);
  assert.ok(msg.startsWith(`the log is stored in ${join(folder, 'dcache')}, the default --data-dir; temporary`), msg);
});

test('the client reports errors in one line', async () => {
  const client = (...args: string[]) => run(process.execPath, [clientBin, ...args], { input: 'x' });
  const nobody = await client('--addr', `127.0.0.1:${await freePort()}`, '--key', 'k');
  assert.equal(nobody.code, 5, 'unavailable');
  assert.match(
    nobody.stderr,
    /^dcache-client: cannot reach any server at 127\.0\.0\.1:\d+ \(it refused the connection: ECONNREFUSED\); is a server running there\? --addr must be a server's RPC port .* \[refused\]\n$/,
  );
  const empty = await client('--addr', `127.0.0.1:${node.rpcPort}`, '--key', '');
  assert.equal(empty.code, 1);
  assert.match(empty.stderr, /^dcache-client: the key is empty; a key must be 1 to 65536 bytes \[bad-argument\]\n$/);
  const address = await client('--addr', 'nonsense', '--get-servers');
  assert.match(address.stderr, /^dcache-client: --addr is "nonsense"; it must be the host:port of a server/);
  assert.match((await client()).stderr, /either --get-servers or --key KEY/);
});

/** Sends text over a socket, and returns all bytes up to the end of the connection. */
function raw(text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(node.rpcPort, '127.0.0.1');
    let answer = '';
    socket.setEncoding('latin1').on('data', (part: string) => {
      answer += part;
    });
    socket.on('close', () => resolve(answer));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') reject(error);
    });
    socket.end(Buffer.from(text, 'latin1'));
  });
}
