import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError } from '#protocol';
import { Client, get, post, start } from '../../test/http.ts';

const chunkedPost = 'POST /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n';

test('while other nodes can serve, a failed request closes its connection, unless that is too recent', async () => {
  let minAgeMs = 0;
  const { cache, port } = await start({ minDismissedAgeMs: () => minAgeMs });
  for (const request of [get('k'), post('k', 'v'), chunkedPost]) {
    const client = new Client(port);
    [cache.failure, minAgeMs] = [undefined, -1];
    await client.send(post('k', 'v')).answers(1);
    [cache.failure, minAgeMs] = [new DcacheError('no-leader', 'cut off'), 3_600_000];
    await client.send(request).answers(2);
    assert.doesNotMatch(client.text, /connection: close/i);
    minAgeMs = -1;
    await client.send(request).closed();
    assert.deepEqual(client.statuses, [200, 503, 503]);
  }
});
