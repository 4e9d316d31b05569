/**
 * Wrong input, and the tests which check that it is refused with a clear message and the right status, without loss of
 * data:
 *
 *   a key or a value above its limit                    here, by HTTP and gRPC; `bad-input.long.test.ts`
 *   a body with a wrong length                          here; `bad-input.long.test.ts` if it is too short
 *   an unknown flag, a wrong value                      `bad-input.long.test.ts`
 *   an unknown key, a broken file, in seven formats     here
 *   a data directory of another node, or in use         `durable.long.test.ts`
 *   a data directory of another cluster                 `server.waiting.test.ts` of the server, and here with the exit code
 *   a second --bootstrap                                `server.waiting.test.ts` of the server
 *   a wrong token, an expired certificate               `secure.long.test.ts`, `client-secure.long.test.ts`
 *   a clock that is set back by an hour                 here
 *   random bytes                                        `fuzz.waiting.test.ts`
 */

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Clock, systemClock } from '#base';
import { Client } from '#client';
import { Server } from '#server';
import { eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { dcacheBin, http, Node, run } from '../support/harness.ts';

const folder = temporaryDirectory('dcache-bad-');
let node: Node;

before(async () => {
  node = await Node.create('table', ['--max-value-bytes', '1000']);
  node.start('--bootstrap');
  await eventually('the node is ready', async () => (await node.status()).isReady);
});

after(() => node.kill());

test('a key may have 64 KiB; every protocol refuses a longer one', async () => {
  const [longest, longer] = ['k'.repeat(65_536), 'k'.repeat(65_537)];
  assert.equal((await node.set(longest, 'v')).status, 200);
  const answer = await node.set(longer, 'v');
  assert.equal(answer.status, 414);
  assert.equal(answer.text, 'the key has 65537 bytes; at most 65536 are allowed\n');
  await using client = new Client({ address: `127.0.0.1:${node.rpcPort}` });
  assert.equal(Buffer.from((await client.get(longest))!).toString(), 'v');
  const refused = { code: 'too-large', message: /the key has 65537 bytes; at most 65536 are allowed/ };
  await assert.rejects(client.set(longer, 'v'), refused);
  await assert.rejects(client.get(longer), refused);
  await assert.rejects(client.set('k', Buffer.alloc(1_001)), {
    code: 'too-large',
    message: /at most 1000 are allowed/,
  });
  assert.equal((await node.status()).entries, 1);
});

test('a body with a wrong length is never stored', async () => {
  const post = (headers: string, body: string) => `POST /lie HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n\r\n${body}`;
  const cases: [string, string][] = [
    ['more is promised than comes', post('Content-Length: 10', 'short')],
    ['a length that is no number', post('Content-Length: five', 'value')],
    ['a negative length', post('Content-Length: -5', 'value')],
    ['two lengths', post('Content-Length: 5\r\nContent-Length: 6', 'value!')],
    ['a length and chunks', post('Content-Length: 5\r\nTransfer-Encoding: chunked', '5\r\nvalue\r\n0\r\n\r\n')],
    ['a chunk that is no chunk', post('Transfer-Encoding: chunked', 'five\r\nvalue\r\n0\r\n\r\n')],
    ['a chunk longer than it says', post('Transfer-Encoding: chunked', '3\r\nvalue\r\n0\r\n\r\n')],
    ['chunks without an end', post('Transfer-Encoding: chunked', '5\r\nvalue\r\n')],
    ['a transfer coding that is not known', post('Transfer-Encoding: rot13', 'value')],
  ];
  for (const [what, request] of cases) {
    const answer = await exchange(request);
    assert.match(answer, /^HTTP\/1\.1 (400|501) /, `${what}: ${answer}`);
    assert.equal((await node.get('lie')).status, 404, what);
  }
  // The body is longer than its Content-Length. The value has the stated length, and the rest is not a valid request.
  const answer = await exchange(post('Content-Length: 3', 'value of more\r\n\r\n'), 'goes on');
  assert.deepEqual(answer.match(/HTTP\/1\.1 \d\d\d/g), ['HTTP/1.1 200', 'HTTP/1.1 400']);
  assert.equal((await node.get('lie')).text, 'val');
  assert.equal((await http(node.rpcPort, 'DELETE', '/lie')).status, 200);
});

test('a broken configuration file, or an unknown key in one, ends the program with one line that names the file', async () => {
  const files: [string, string, RegExp][] = [
    ['broken.json', '{"http": tru}', /is invalid: line 1, column 10: invalid JSON/],
    ['broken.toml', 'http = = true\n', /is invalid: /],
    ['broken.yaml', 'http: true\n  rpc: [1,\n', /is invalid: line \d, column \d/],
    ['broken.hcl', 'http = \n', /is invalid: /],
    ['broken.ini', 'http = true\nnonsense\n', /is invalid: line 2 is not key=value/],
    ['broken.env', 'HTTP=true\nnonsense\n', /is invalid: line 2 is not key=value/],
    ['broken.properties', 'http = \\u00zz\n', /is invalid: it has \\u without four hex digits/],
    ['other.json', '{"htpp": true}', /has the unknown key "htpp"; valid keys are serf-addr, grpc, http, /],
    ['other.toml', 'htpp = true\n', /has the unknown key "htpp"; valid keys are serf-addr/],
    ['other.yaml', 'htpp: true\n', /has the unknown key "htpp"; valid keys are serf-addr/],
    ['other.hcl', 'htpp = true\n', /has the unknown key "htpp"; valid keys are serf-addr/],
    ['other.ini', 'htpp = true\n', /has the unknown key "htpp"; valid keys are serf-addr/],
    ['other.env', 'GRPC=true\nHTPP=true\n', /has the unknown key "HTPP"; valid keys are serf-addr/],
    ['other.properties', 'htpp = true\n', /has the unknown key "htpp"; valid keys are serf-addr/],
  ];
  for (const [name, text, message] of files) {
    const path = join(folder, name);
    writeFileSync(path, text);
    const { code, stdout, stderr } = await run(process.execPath, [dcacheBin, '--conf', path]);
    assert.deepEqual([code, stdout], [1, ''], name);
    assert.match(stderr, message);
    assert.ok(stderr.startsWith(`dcache: --conf ${path} `) && stderr.indexOf('\n') === stderr.length - 1, stderr);
  }
});

test('a data directory of another cluster ends the program, and is not changed', { skip: onlyInFullRun }, async () => {
  const data = ['--in-memory=false', '--data-dir', join(folder, 'data')];
  const stray = await Node.create('stray', data);
  try {
    stray.start('--bootstrap');
    await eventually('it takes a write', async () => (await stray.set('mine', 'v')).status === 200);
    await stray.stop();
    stray.start('--join', node.serfAddress);
    assert.equal(await stray.exited(), 1);
    // The node had started, so the reason is in its log: once, in the last line.
    const { level, msg } = JSON.parse(stray.output.trimEnd().split('\n').at(-1)!);
    assert.equal(level, 60);
    assert.match(msg, /^--data-dir .*data belongs to cluster \w+, but --join points to cluster \w+ of one node;/);
    assert.match(msg, /nothing was changed\. Use a different --data-dir, or the addresses of this node's own cluster$/);
    assert.equal(stray.output.split('nothing was changed').length, 2, stray.output);
    assert.equal((await node.status()).servers.length, 1, 'it was not taken in');
    stray.start();
    await eventually('its value is there', async () => (await stray.get('mine')).text === 'v');
  } finally {
    await stray.kill();
  }
});

test('a clock that is set back by an hour, while running or between two runs, neither keeps values alive nor loses any', async () => {
  let backMs = 0;
  const clock: Clock = { ...systemClock, wallMs: () => systemClock.wallMs() - backMs };
  const dataDir = join(folder, 'clock');
  const options = { id: 'clock', http: true, bootstrap: true, rpcPort: 0, inMemory: false, dataDir };
  const start = async (): Promise<Server> => {
    const server = new Server({ ...options, addr: `127.0.0.1:${await freePort()}` }, { clock });
    await server.start();
    await eventually('it is ready', () => server.isReady);
    return server;
  };
  const ask = async (method: string, path: string) =>
    (await http(Number(server.rpcAddr.split(':')[1]), method, path, { body: method === 'POST' ? 'v' : '' })).status;

  let server = await start();
  try {
    assert.equal(await ask('POST', '/brief?ttl=400ms'), 200);
    assert.equal(await ask('POST', '/long?ttl=30m'), 200);
    const stamp = server.status().stampMs;
    backMs = 3_600_000;
    assert.equal(await ask('POST', '/after?ttl=400ms'), 200);
    assert.ok(server.status().stampMs >= stamp, 'log time does not go back');
    for (const key of ['/brief', '/after'])
      await eventually(`${key} expires all the same`, async () => (await ask('GET', key)) === 404);
    assert.equal(await ask('POST', '/restarted?ttl=400ms'), 200);
    await server.stop();
    server = await start();
    assert.ok(server.status().stampMs >= stamp);
    await eventually('what was due expires', async () => (await ask('GET', '/restarted')) === 404);
    assert.equal(await ask('GET', '/long'), 200);
  } finally {
    await server.stop();
  }
});

/** Sends text over a socket, and optionally ends its own side. Returns all bytes up to the end of the connection. */
function exchange(text: string, then: 'ends' | 'goes on' = 'ends'): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ port: node.rpcPort, host: '127.0.0.1', allowHalfOpen: true });
    let answer = '';
    socket.setEncoding('latin1').on('data', (part: string) => {
      answer += part;
    });
    socket.on('error', () => {});
    socket.on('close', () => resolve(answer));
    socket.write(Buffer.from(text, 'latin1'));
    if (then === 'ends') socket.end();
    else socket.on('end', () => socket.end());
  });
}
