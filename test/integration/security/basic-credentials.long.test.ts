import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { Node } from '../support/harness.ts';

test('HTTP takes a token as a Basic password, but never asks a browser for one', async (t) => {
  const directory = temporaryDirectory('dcache-basic-');
  const writer = 'the-writer-with-a:colon';
  const reader = 'the-reader-of-this-test';
  writeFileSync(join(directory, 'tokens'), `name=writer role=admin ${writer}\nread ${reader}\n`);
  const node = await Node.create('node1', ['--resp', '--auth-token-file', join(directory, 'tokens')]);
  node.start('--bootstrap');
  t.after(() => node.kill());
  const send = (credentials: string, path: string, body?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${node.rpcPort}${path}`, {
      headers: { authorization: `Basic ${btoa(credentials)}` },
      ...(body && { method: 'PUT', body }),
    });

  await eventually('it stores a file', async () => (await send(`ci:${writer}`, '/file', 'output')).ok);
  assert.equal(await (await send(`:${reader}`, '/file')).text(), 'output');
  assert.deepEqual(await (await send(`ci:${reader}`, '/-/redis/get/file')).json(), { result: 'output' });
  assert.equal((await send(`ci:${reader}`, '/file', 'other')).status, 403);
  for (const wrong of ['ci:wrong', 'ci:', reader, `${reader}:`]) {
    const { status, headers } = await send(wrong, '/file');
    assert.deepEqual([status, headers.get('www-authenticate')], [401, 'Bearer']);
  }
});
