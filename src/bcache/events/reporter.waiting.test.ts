import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Serf } from '#serf';
import { freePort, until } from '#testing';
import { minProtocol } from '../bus/bus.ts';
import { createCache } from '../cache.ts';

test('a member that gossip knows, but whose stream port is closed, leads to a warning that names the port', {
  timeout: 60_000,
}, async (context) => {
  const warnings: { code: string; message: string }[] = [];
  context.mock.method(process, 'emitWarning', (message: string, options: { code: string }) =>
    warnings.push({ code: options.code, message }),
  );
  const port = await freePort();
  const peer = new Serf({
    name: 'p',
    bind: '127.0.0.1:0',
    label: 'bcache/bcache',
    tags: { bcache_port: `${port}`, bcache_protocol: `${minProtocol}` },
  });
  await peer.start();
  const cache = await createCache({ listen: '127.0.0.1:0', peers: [peer.address] });
  await until('it warns', () => warnings.length > 0, 30_000);
  assert.equal(warnings[0]!.code, 'unreachable');
  assert.match(warnings[0]!.message, new RegExp(`'p' at 127\\.0\\.0\\.1:${port}.*streamPort`));
  await cache.close();
  await peer.stop();
});

test('a node with a wrong advertise and its peers report that they do not exchange data', {
  timeout: 60_000,
}, async () => {
  const peer = await createCache({ listen: '127.0.0.1:0', peerId: 'peer' });
  const advertise = `127.0.0.9:${await freePort()}`;
  const wrong = await createCache({
    listen: '127.0.0.1:0',
    peerId: 'wrong',
    peers: [peer.members()[0]!.address],
    advertise,
  });
  const said: Record<string, string> = {};
  for (const cache of [peer, wrong]) cache.on('error', ({ message }) => (said[cache.peerId] = message));
  await until(
    'both say so',
    () => /does not exchange/.test(said['peer']!) && /does not exchange/.test(said['wrong']!),
    30_000,
  );
  assert.match(said['peer']!, /'wrong' at 127\.0\.0\.9:\d+ .*ECONNREFUSED.*advertise/);
  assert.match(said['wrong']!, /'peer' .*cannot reach this node, which advertises 127\.0\.0\.9:\d+.*advertise/);
  await assert.rejects(wrong.ready({ members: 2, timeout: 1 }), { code: 'join-failed', message: /advertise/ });
  await Promise.all([peer.close(), wrong.close()]);
});

test('a member with an earlier protocol is rejected, with the way to upgrade', async () => {
  const port = await freePort();
  const tags = { bcache_port: `${port}`, bcache_protocol: '4', bcache_inc: '1' };
  const earlier = new Serf({ name: 'earlier', bind: '127.0.0.1:0', label: 'bcache/bcache', tags });
  await earlier.start();
  const cache = await createCache({ listen: '127.0.0.1:0' });
  const errors: Error[] = [];
  cache.on('error', (error) => errors.push(error));
  await earlier.join([cache.members()[0]!.address]);
  await until('it is refused', () => errors.length > 0, 30_000);
  assert.equal((errors[0] as { code?: string }).code, 'handshake-refused');
  assert.match(errors[0]!.message, /'earlier' .*a version before 0\.13\.0; upgrade all nodes to 0\.13\.0 first/);
  assert.equal(cache.members().length, 1);
  await cache.close();
  await earlier.stop();
});
