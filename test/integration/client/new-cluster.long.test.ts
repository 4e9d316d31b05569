import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '#client';
import { eventually } from '#testing';
import { http, Node } from '../support/harness.ts';

test('after a restart in memory, old ETags, revisions, sessions, positions and near caches match nothing', async (context) => {
  const node = await Node.create('only');
  const start = async (): Promise<void> => {
    node.start('--bootstrap');
    await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  };
  // The node announces another spelling of this address, which the client has to check.
  const address = `localhost:${node.rpcPort}`;
  const old = new Client({ address, near: { maxBytes: 100_000 } });
  const fresh = new Client({ address });
  context.after(() => Promise.all([old.close(), fresh.close()]).then(() => node.kill()));
  const read = async (): Promise<string> => Buffer.from((await old.get('day')) ?? []).toString();

  await start();
  const revision = await old.set('day', 'Monday');
  await eventually('the value is cached', async () => Object.is(await old.get('day'), await old.get('day')));
  let position = '';
  const change = old.watch({ onStart: (first) => (position = first) }).next();
  await eventually('the watch has started', async () => position !== '');
  await node.kill();
  await start();
  await fresh.set('day', 'Tuesday');
  // With the same session id, the next write of the old client would count as a repetition of this one.
  await fresh.set('other', 'value');

  const etag = `"${revision}"`;
  assert.equal((await http(node.rpcPort, 'GET', '/day', { headers: { 'if-none-match': etag } })).status, 200);
  assert.equal((await http(node.rpcPort, 'PUT', '/day', { headers: { 'if-match': etag }, body: 'x' })).status, 412);
  await assert.rejects(fresh.watch({ position }).next(), { code: 'bad-argument' });
  assert.equal((await change).value?.kind, 'compacted');
  await eventually('the near cache has the new value', async () => (await read()) === 'Tuesday');
  await assert.rejects(old.set('day', 'x', { ifRevision: revision }), { code: 'precondition-failed' });
  await old.set('day', 'Wednesday');
  assert.equal(await read(), 'Wednesday');
});
