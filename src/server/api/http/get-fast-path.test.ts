import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError, ReadLevel } from '#protocol';
import type { FindView } from '#state';
import { until } from '#testing';
import { FakeCache, viewOf } from '../../test/fake-cache.ts';
import { Client, get, start } from '../../test/http.ts';
import type { ValueViews } from './get-fast-path.ts';
import type { HttpApiOptions } from './http.ts';

/** An API whose general path and fast path share a cache. `reads` counts the reads of the general path. */
async function startBoth(views: (find: FindView) => ValueViews, more: Partial<HttpApiOptions> = {}) {
  const cache = new FakeCache();
  const reads: string[] = [];
  cache.onRead = () => void reads.push('read');
  const { port, api } = await start({ handler: cache, views: views(viewOf(cache)), ...more });
  const value = Buffer.from('v\xe4lue', 'latin1');
  cache.values.set('k', { value, revision: 7, flags: 0, expiresAtMs: 0 });
  return { cache, reads, api, client: new Client(port) };
}

/** The last answer, without its date. */
function lastAnswer(client: Client): string {
  return client.text.slice(client.text.lastIndexOf('HTTP/1.1 ')).replace(/^date: .*$/m, '');
}

test('the fast path and the general path give the same answer to a read', async () => {
  const { cache, reads, client } = await startBoth((find) => () => find);
  const value = Buffer.from('{}');
  cache.values.set('json', { value, revision: 8, flags: 3, expiresAtMs: 0 });
  cache.values.set('short', { value, revision: 9, flags: 0, expiresAtMs: 5_000 });
  cache.values.set('empty', { value: Buffer.alloc(0), revision: 1, flags: 0, expiresAtMs: 0 });
  // These types are stored before the value. The first one is that of `fetch`.
  const typed = { value, revision: 2, flags: 0, expiresAtMs: 0 };
  cache.values.set('fetched', { ...typed, contentType: 'text/plain;charset=UTF-8' });
  cache.values.set('latin', { ...typed, contentType: 'text/x-\xe4', value: Buffer.alloc(0), expiresAtMs: 5_000 });
  for (const key of ['k', 'json', 'short', 'empty', 'fetched', 'latin', 'fetched', 'none', 'k?consistency=local']) {
    const before = reads.length;
    // An escaped key takes the general path.
    const escaped = `%${key.charCodeAt(0).toString(16)}${key.slice(1)}`;
    await client.send(get(escaped)).answers(client.statuses.length + 1);
    const expected = lastAnswer(client);
    assert.equal(reads.length, before + 1, escaped);
    await client.send(get(key)).answers(client.statuses.length + 1);
    assert.equal(lastAnswer(client), expected, key);
    assert.equal(reads.length, before + 1, key);
  }
});

test('anything but a plain read of a small value takes the general path', async () => {
  const { cache, reads, client } = await startBoth((find) => () => find);
  const entry = { value: Buffer.alloc(5_000), revision: 8, flags: 0, expiresAtMs: 0 };
  cache.values.set('large', entry);
  cache.values.set('due', { ...entry, value: Buffer.from('x'), expiresAtMs: -1 });
  await client.send(get('k')).answers(1);
  reads.length = 0;
  await client.send(get('k?consistency=lease')).answers(2);
  assert.deepEqual([client.statuses.at(-1), reads.length], [200, 0]);
  for (const [target, status] of [
    ['large', 200],
    ['due', 200],
    ['%6b', 200],
    ['k?consistency=none', 400],
    ['-/live', 200],
    ['', 400],
  ] as const) {
    const before = client.statuses.length;
    reads.length = 0;
    await client.send(get(target)).answers(before + 1);
    assert.equal(client.statuses.at(-1), status, target);
    assert.equal(reads.length, status === 200 && target !== '-/live' ? 1 : 0, target);
  }
});

test('conditions and methods count on a connection that has read before', async () => {
  const { client } = await startBoth((find) => () => find);
  await client.send(get('k')).answers(1);
  await client.send(get('k', 'If-None-Match: "7"\r\n')).answers(2);
  await client.send('HEAD /k HTTP/1.1\r\nHost: h\r\n\r\n').answers(3);
  await client.send('DELETE /k HTTP/1.1\r\nHost: h\r\n\r\n').answers(4);
  await client.send(get('k')).answers(5);
  assert.deepEqual(client.statuses, [200, 304, 200, 200, 404]);
});

test('reads wait together until the store may be read, grouped by consistency level', async () => {
  let open: (find: FindView) => void = () => {};
  const levels: (ReadLevel | undefined)[] = [];
  const { reads, client } = await startBoth((find) => {
    const gate = new Promise<FindView>((resolve) => {
      open = () => resolve(find);
    });
    return (level) => {
      levels.push(level);
      return gate;
    };
  });
  client.send(get('k?consistency=linearizable'));
  await until('it is asked for', () => levels.length === 1);
  assert.deepEqual(client.statuses, []);
  open(() => undefined);
  await client.answers(1);
  await client.send(get('none')).answers(2);
  assert.deepEqual([client.statuses, levels, reads.length], [[200, 404], [ReadLevel.linearizable, undefined], 0]);
});

test('requests after one that waits are answered after it, and a read whose wait fails takes the general path', async () => {
  let fail: () => void = () => {};
  let asked = 0;
  const failing = new Promise<FindView>((_resolve, reject) => {
    fail = () => reject(new DcacheError('no-leader', 'none'));
  });
  const { reads, client } = await startBoth(() => () => {
    asked++;
    return failing;
  });
  client.send(get('k'));
  await until('it waits', () => asked === 1);
  client.send(get('none') + get('k'));
  await until('all has come', () => client.socket.bytesWritten === 3 * get('k').length + 3);
  fail();
  await client.answers(3);
  assert.deepEqual([client.statuses, reads.length], [[200, 404, 200], 3]);
});

test('the answer to a read that waits when the server leaves is the last on its connection', async () => {
  let open: () => void = () => {};
  let asked = 0;
  const { api, client } = await startBoth((find) => () => {
    asked++;
    return new Promise((resolve) => {
      open = () => resolve(find);
    });
  });
  client.send(get('k'));
  await until('it waits', () => asked === 1);
  api.leave();
  open();
  await client.answers(1);
  assert.match(lastAnswer(client), /connection: close/);
  await client.closed();
});

test('the token of each request is checked, even if the headers are the same as before', async () => {
  let isKnown = true;
  const { client } = await startBoth((find) => () => find, {
    authorize: (authorization) => {
      assert.equal(authorization, 'Bearer secret');
      if (!isKnown) throw new DcacheError('unauthenticated', 'the token is not valid for this server');
      return { name: 'writer', role: 'write' };
    },
  });
  const asked = get('k', 'Authorization: Bearer secret\r\n');
  await client.send(asked).answers(1);
  await client.send(asked).answers(2);
  isKnown = false;
  await client.send(asked).answers(3);
  assert.deepEqual(client.statuses, [200, 200, 401]);
});

test('a request with a foreign Host is refused each time', async () => {
  const { client } = await startBoth((find) => () => find, {
    checkHost: (host) => {
      if (host !== 'h') throw new DcacheError('forbidden', 'this server is another');
    },
  });
  const foreign = get('k').replace('Host: h', 'Host: evil.example');
  for (let count = 1; count <= 3; count++) await client.send(foreign).answers(count);
  await client.send(get('k')).answers(4);
  await client.send(foreign).answers(5);
  assert.deepEqual(client.statuses, [403, 403, 403, 200, 403]);
});

test('a request of a foreign web page is refused each time', async () => {
  const { client } = await startBoth((find) => () => find, { checkHost: () => {} });
  const foreign = get('k', 'Sec-Fetch-Site: cross-site\r\n');
  await client.send(get('k')).answers(1);
  for (let count = 2; count <= 4; count++) await client.send(foreign).answers(count);
  assert.deepEqual(client.statuses, [200, 403, 403, 403]);
});
