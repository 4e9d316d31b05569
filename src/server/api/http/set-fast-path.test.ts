import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandType, DcacheError, defaultLimits } from '#protocol';
import { until } from '#testing';
import { Client, start } from '../../test/http.ts';
import type { HttpApiOptions } from './http.ts';

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

function write(target: string, body: string, headers = '', method = 'POST'): Buffer {
  const head = `${method} /${target} HTTP/1.1\r\nHost: h\r\n${headers}Content-Length: ${body.length}\r\nX-After: 1\r\n\r\n`;
  return latin1(head + body);
}

/** An API that counts the requests of the general path: only there `checkHost` is called for each request. */
async function startCounted(more: Partial<HttpApiOptions> = {}) {
  const common = { requests: 0 };
  const { cache, port, api } = await start({
    checkHost: () => void common.requests++,
    ...more,
  });
  return { cache, common, api, port, client: new Client(port) };
}

/** The last answer, without the parts that differ between writes. */
function lastAnswer(client: Client): string {
  const answer = client.text.slice(client.text.lastIndexOf('HTTP/1.1 '));
  return answer.replace(/^date: .*$/m, '').replace(/^etag: "\d+"/m, 'etag');
}

test('the fast path and the general path do the same and answer the same for a write', async () => {
  const { cache, common, client } = await startCounted();
  const cases = [
    write('k', 'value'),
    write('k', 'value', 'Content-Type: application/json\r\n'),
    write('k', 'value', 'Content-Type: my/own\r\n'),
    write('k', '\r\n\r\nPOST /k HTTP/1.1\r\nContent-Length: 3\r\n\r\n\xff\x00'),
    write('k?ttl=10s', 'value', '', 'PUT'),
    write('k?ttl=none', '7'),
    write("a/b:c@d!$&'()*+,;=~", 'v'.repeat(1_000), 'content-length-of: 12\r\nX-Length: 5\r\n'),
  ];
  for (const [at, asked] of cases.entries()) {
    // An escaped key takes the general path.
    const escaped = asked.toString('latin1').replace(/ \/(.)/, (_, first) => ` /%${first.charCodeAt(0).toString(16)}`);
    await client.send(latin1(escaped)).answers(2 * at + 1);
    const answer = lastAnswer(client);
    const requests = common.requests;
    await client.send(asked).answers(2 * at + 2);
    assert.equal(lastAnswer(client), answer);
    assert.match(answer, /^HTTP\/1.1 200 /);
    assert.equal(common.requests, requests, `case ${at} took the general path`);
    const [first, second] = cache.commands.slice(-2).map((command) => {
      assert.ok(command.type === CommandType.set);
      return { ...command, key: Buffer.from(command.key), value: Buffer.from(command.value) };
    });
    assert.deepEqual(second, first);
  }
});

test('the fast path takes values of any length one after the other', async () => {
  const { cache, common, client } = await startCounted();
  await client.send(write('k', 'first')).answers(1);
  const { requests } = common;
  for (const [at, length] of [1, 9, 10, 999, 1_000, 0, 100].entries()) {
    const value = 'x'.repeat(length);
    await client.send(write('k', value)).answers(at + 2);
    assert.equal(Buffer.from(cache.values.get('k')!.value).toString(), value);
  }
  assert.equal(common.requests, requests);
});

test('anything but a plain write of a value takes the general path', async () => {
  const { cache, port } = await startCounted();
  for (const [asked, status] of [
    [write('k', 'value', 'If-None-Match: *\r\n'), 412],
    [write('k', 'value', 'If-Match: "77"\r\n'), 412],
    [write('k', 'value', 'Origin: http://evil.example\r\n'), 403],
    [write('k', 'value', 'Content-Range: bytes 0-4/9\r\n'), 400],
    [write('k', 'value', `Content-Type: ${'x'.repeat(300)}\r\n`), 400],
    [write('k?ttl=0', 'value'), 400],
    [write('k?tll=5s', 'value'), 400],
    [write('k?add=1', 'value'), 400],
    [write('-/live', 'value'), 405],
    [write('x'.repeat(defaultLimits.maxKeyBytes + 1), 'value'), 414],
    [write('k', 'x'.repeat(1_001)), 413],
    [write('%6b', 'value'), 200],
  ] as const) {
    const client = new Client(port);
    await client.send(write('k', 'value')).answers(1);
    await client.send(asked).answers(2);
    // The last answer on a connection contains this header.
    const isOpen = !/connection: close/.test(client.text);
    if (isOpen) await client.send(asked).answers(3);
    const name = asked.toString('latin1').slice(0, 120);
    assert.deepEqual(client.statuses, isOpen ? [200, status, status] : [200, status], name);
  }
  assert.deepEqual([...cache.values.keys()], ['k']);
});

test('an idempotency key is used even if the connection has written before', async () => {
  const { cache, client } = await startCounted();
  const asked = write('k', 'value', 'Idempotency-Key: "once"\r\n');
  for (const count of [1, 2]) await client.send(asked).answers(count);
  for (const command of cache.commands) assert.ok('idempotency' in command && command.idempotency !== undefined);
  assert.equal(cache.commands.length, 2);
});

test('a write that fails is answered as on the general path, and the connection stays open', async () => {
  const { cache, client } = await startCounted();
  cache.failure = new DcacheError('busy', 'try again');
  await client.send(write('k', 'value')).answers(1);
  const answer = lastAnswer(client);
  await client.send(write('k', 'value')).answers(2);
  assert.equal(lastAnswer(client), answer);
  assert.match(answer, /^HTTP\/1.1 429 [\s\S]*dcache-error: busy/);
  cache.failure = undefined;
  await client.send(write('k', 'value')).answers(3);
  assert.deepEqual(client.statuses, [429, 429, 200]);
});

test('requests that arrive in parts, or after one that waits, are answered in order', async () => {
  const { cache, client } = await startCounted();
  const asked = write('k', 'value');
  await client.send(asked).answers(1);
  client.send(asked.subarray(0, 40));
  await until('it is sent', () => client.socket.writableLength === 0);
  await new Promise((resolve) => setImmediate(resolve));
  await client.send(asked.subarray(40)).answers(2);
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  client.send(asked);
  await until('it waits', () => cache.commands.length === 3);
  client.send(latin1('DELETE /k HTTP/1.1\r\nHost: h\r\n\r\nGET /k HTTP/1.1\r\nHost: h\r\n\r\n'));
  open();
  await client.answers(5);
  assert.deepEqual(client.statuses, [200, 200, 200, 200, 404]);
});

test('the answer to a write that waits when the server leaves is the last on its connection', async () => {
  const { cache, api, client } = await startCounted();
  await client.send(write('k', 'value')).answers(1);
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  client.send(write('k', 'value'));
  await until('it waits', () => cache.commands.length === 2);
  api.leave();
  open();
  await client.answers(2);
  assert.match(lastAnswer(client), /connection: close/);
  await client.closed();
});

test('the token of each write is checked, even if the headers are the same as before', async () => {
  let isKnown = true;
  const { client } = await startCounted({
    authorize: (authorization, access) => {
      assert.deepEqual([authorization, access], ['Bearer secret', 'write']);
      if (!isKnown) throw new DcacheError('unauthenticated', 'the token is not valid for this server');
      return { name: 'writer', role: 'write' };
    },
  });
  const asked = write('k', 'value', 'Authorization: Bearer secret\r\n');
  await client.send(asked).answers(1);
  await client.send(asked).answers(2);
  isKnown = false;
  await client.send(asked).answers(3);
  assert.deepEqual(client.statuses, [200, 200, 401]);
});
