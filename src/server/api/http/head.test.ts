import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, get, post, start } from '../../test/http.ts';

const filler = (lines: number): string => 'X: y\r\n'.repeat(lines);

test('a condition counts even after the maximum number of headers; one header more is 431 and changes nothing', async () => {
  const { cache, port } = await start();
  const client = new Client(port);
  client.send(post('k', 'first'));
  await client.answers(1);
  // Host, Content-Length and the condition are three of them.
  for (const [lines, status] of [
    [997, 412],
    [998, 431],
    [5_000, 431],
  ] as const)
    for (const request of [
      post('k', 'second', `${filler(lines)}If-None-Match: *\r\n`),
      get('k', `Content-Length: 0\r\n${filler(lines)}If-Match: "999"\r\n`).replace('GET', 'DELETE'),
    ]) {
      const late = new Client(port).send(request);
      await late.answers(1);
      assert.deepEqual(late.statuses, [status], `${lines} lines`);
      assert.equal(Buffer.from(cache.values.get('k')!.value).toString(), 'first');
      if (status === 431) assert.match(late.text, /header lines; the limit is 1000\n$/);
    }
});

test('a header that takes one value is refused if it occurs twice', async () => {
  const { cache, port } = await start();
  for (const twice of [
    'Content-Type: text/plain\r\nContent-Type: text/html\r\n',
    'Authorization: Bearer a\r\nauthorization: Bearer b\r\n',
  ]) {
    const client = new Client(port).send(post('k', 'v', twice));
    await client.answers(1);
    assert.deepEqual(client.statuses, [400]);
    assert.match(client.text, /must not be repeated\n$/);
  }
  assert.equal(cache.commands.length, 0);
});
