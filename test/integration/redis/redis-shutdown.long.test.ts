import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { onlyInFullRun } from '#testing';
import { Cluster } from '../support/harness.ts';

// The transactions must arrive within a second.
test('a node that shuts down lets open transactions finish, and does not wait forever for a forgotten WATCH', {
  skip: onlyInFullRun,
}, async (t) => {
  const cluster = await Cluster.start(1, ['--resp']);
  t.after(() => cluster.destroy());
  const node = cluster.nodes[0]!;
  const connect = (): Redis =>
    new Redis(node.rpcPort, '127.0.0.1', { retryStrategy: () => null }).on('error', () => {});
  const [idle, first, second, forgetful] = [connect(), connect(), connect(), connect()];
  await Promise.all([idle.ping(), first.watch('balance'), second.watch('balance'), forgetful.watch('other')]);
  const stopped = node.stop();
  await new Promise((resolve) => idle.once('end', resolve));
  assert.deepEqual(await first.multi().incr('balance').exec(), [[null, 1]]);
  assert.equal(await second.multi().incr('balance').exec(), null);
  assert.equal(await stopped, 0);
});
