import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '#testing';
import { Client, get, post, start } from '../../test/http.ts';

/** Sends one request on a new connection. Returns its status and the received text. */
async function ask(port: number, request: string): Promise<readonly [status: number | undefined, text: string]> {
  const client = new Client(port).send(request);
  await client.answers(1);
  await until('its body', () => /\r\n\r\n/.test(client.text));
  return [client.statuses[0], client.text];
}

test('requests in the forms of proxies and older clients are accepted, or refused with the status of their RFC', async () => {
  const { cache, port } = await start();
  await ask(port, post('part', 'all of it'));
  const long = 'a'.repeat(70_000);
  for (const [what, request, status, code] of [
    [
      'a coding that is not understood',
      `PUT /te HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`,
      501,
      'bad-argument',
    ],
    [
      'the same in two lines',
      `PUT /te HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`,
      501,
      'bad-argument',
    ],
    [
      'a coding of HTTP/1.0',
      `PUT /te HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nA\r\n0\r\n\r\n`,
      400,
      'bad-argument',
    ],
    ['a part of a value', post('part', 'zz', 'Content-Range: bytes 100-101/102\r\n'), 400, 'bad-argument'],
    [
      'a part of a value by PUT',
      post('part', 'zz', 'Content-Range: bytes 0-1/9\r\n').replace('POST', 'PUT'),
      400,
      'bad-argument',
    ],
    ['a key above the limit', get(long), 414, 'too-large'],
    ['a target above all limits', get(long.repeat(5)), 414, 'too-large'],
    ['headers above all limits', get('k', `X: ${long.repeat(5)}\r\n`), 431, 'too-large'],
    ['an unknown method', get('k').replace('GET', 'FOO'), 501, 'method-not-allowed'],
    ['a method in lower case', get('k').replace('GET', 'get'), 501, 'method-not-allowed'],
    ['a method that is known and not supported', get('k').replace('GET', 'PATCH'), 405, 'method-not-allowed'],
    ['a method for proxies', 'CONNECT h:80 HTTP/1.1\r\nHost: h\r\n\r\n', 405, 'method-not-allowed'],
    ['OPTIONS of the server', 'OPTIONS * HTTP/1.1\r\nHost: h\r\n\r\n', 405, 'method-not-allowed'],
    ['a host with a space', 'GET /k HTTP/1.1\r\nHost: a b/c\r\n\r\n', 400, 'bad-argument'],
    ['a host with a path', 'GET /k HTTP/1.1\r\nHost: h/c\r\n\r\n', 400, 'bad-argument'],
    ['a host with a user', 'GET /k HTTP/1.1\r\nHost: me@h\r\n\r\n', 400, 'bad-argument'],
  ] as const) {
    const [got, text] = await ask(port, request);
    assert.equal(got, status, `${what}: ${text.slice(0, 300)}`);
    assert.match(text, new RegExp(`\r\ndcache-error: ${code}\r\n`, 'i'), what);
    assert.match(text, /\r\ndate: \w{3}, \d\d \w{3} \d{4} /i, what);
    if (status === 405 || status === 501) assert.equal(/\r\nallow: /i.test(text), code === 'method-not-allowed', what);
  }
  assert.deepEqual([...cache.values.keys()], ['part']);
  assert.equal(Buffer.from(cache.values.get('part')!.value).toString(), 'all of it');
});

test('a target in absolute form is read as its path, and its host replaces the Host header (RFC 9112 §3.2.2)', async () => {
  const hosts: (string | undefined)[] = [];
  const { port } = await start({ checkHost: (host) => void hosts.push(host) });
  assert.equal((await ask(port, post('k', 'v')))[0], 200);
  assert.deepEqual([...new Set(hosts.splice(0))], ['h']);
  for (const target of ['http://other:1/k', 'HTTPS://other/k?consistency=local', 'http://other/-/live'])
    assert.equal((await ask(port, `GET ${target} HTTP/1.1\r\nHost: h\r\n\r\n`))[0], 200, target);
  assert.deepEqual(hosts, ['other:1', 'other', 'other']);
  assert.equal((await ask(port, 'GET http://h HTTP/1.1\r\nHost: h\r\n\r\n'))[0], 400, 'an empty key');
  assert.equal((await ask(port, 'GET http://a@h/k HTTP/1.1\r\nHost: h\r\n\r\n'))[0], 400, 'a user');
  assert.equal((await ask(port, 'GET ftp://h/k HTTP/1.1\r\nHost: h\r\n\r\n'))[0], 400, 'another scheme');
});

test('a target above all limits is 414, even after other requests on the connection', async () => {
  const { port } = await start();
  const client = new Client(port).send(get('k'));
  await client.answers(1);
  client.send(get('a'.repeat(300_000)));
  await client.answers(2);
  assert.deepEqual(client.statuses, [404, 414]);
});

test('a client that sends a body far above the limit can read the error; an endless body is cut off', async () => {
  const { cache, port } = await start();
  for (const length of [5_000_000, 15_000_000]) {
    const client = new Client(port).send(`PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: ${length}\r\n\r\n`);
    client.send(new Uint8Array(length));
    await client.closed();
    assert.deepEqual([client.statuses, client.error], [[413], undefined]);
    assert.ok(client.isEnded, 'all of it was read');
  }
  const endless = new Client(port).send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 900000000\r\n\r\n');
  const more = (): void => {
    while (!endless.isClosed && endless.socket.write(new Uint8Array(100_000)));
  };
  endless.socket.on('drain', more);
  more();
  await endless.closed();
  assert.ok(endless.socket.bytesWritten < 60_000_000, String(endless.socket.bytesWritten));
  assert.equal(cache.commands.length, 0);
});

test('load balancers can probe a node with GET, HEAD or OPTIONS', async () => {
  const { port } = await start();
  for (const method of ['GET', 'HEAD', 'OPTIONS'])
    for (const version of ['1.0', '1.1']) {
      const [status, text] = await ask(port, `${method} /-/live HTTP/${version}\r\nHost: h\r\n\r\n`);
      assert.equal(status, 200, method);
      await until('its body', () => text.endsWith(method === 'HEAD' ? '\r\n\r\n' : '{"live":true}\n'));
    }
  const [status, text] = await ask(port, 'PUT /-/live HTTP/1.1\r\nHost: h\r\n\r\n');
  assert.equal(status, 405);
  assert.match(text, /\r\nallow: GET, HEAD, OPTIONS\r\n/i);
});
