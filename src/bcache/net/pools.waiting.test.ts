import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '#base';
import { Serf } from '#serf';
import { freePort, until } from '#testing';
import { type Cache, createCache } from '../cache.ts';
import type { CacheOptions } from '../options.ts';

async function start(context: TestContext, options: CacheOptions = {}): Promise<Cache> {
  const cache = await createCache({ listen: '127.0.0.1:0', ...options });
  context.after(() => cache.close({ timeout: 0 }));
  return cache.on('error', () => {});
}

const addressOf = (cache: Cache): string => cache.members()[0]!.address;
const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

/** Stops a node without telling its peers. */
async function crash(context: TestContext, cache: Cache): Promise<void> {
  const leave = context.mock.method(Serf.prototype, 'leave', async () => {});
  await cache.close({ timeout: 0 });
  leave.mock.restore();
}

for (const kind of ['has a peer', 'is alone', 'cannot reach its peer'])
  test(`a closing node ignores another application at a former address that ${kind}`, async (context) => {
    const listen = await freeAddress();
    const production = (await start(context)).set('secret', 1);
    const peers = [addressOf(production)];
    const former = await start(context, { listen, peers });
    const closing = await start(context, { peers });
    await closing.ready({ members: 3 });
    await former.close();
    const peer = kind === 'has a peer' ? addressOf(await start(context)) : await freeAddress();
    const staging = await start(context, { listen, peers: kind === 'is alone' ? [] : [peer] });
    await closing.close();
    assert.deepEqual([staging.get('secret'), staging.members().length], [undefined, kind === 'has a peer' ? 2 : 1]);
  });

for (const ids of ['different', 'the same'])
  test(`gossip to a crashed member does not merge the pool that reuses its address, with ${ids} ids`, async (context) => {
    const idOf = (peerId: string): CacheOptions => (ids === 'different' ? {} : { peerId });
    const reused = { listen: await freeAddress(), streamPort: await freePort(), ...idOf('b') };
    const rejecting = new Set<string>();
    const loggerOf = (name: string) => ({
      ...silentLogger,
      debug: (fields: object) => void (JSON.stringify(fields).includes('another pool') && rejecting.add(name)),
    });
    const production = await start(context, { ...idOf('a'), logger: loggerOf('production') });
    const seed = await start(context, idOf('a'));
    const peers = [addressOf(production)];
    await crash(context, await start(context, { ...reused, peers }));
    const staging = await start(context, { ...reused, peers: [addressOf(seed)], logger: loggerOf('staging') });
    // The announcement of this node also goes to the reused address.
    const third = await start(context, { peers });
    const leaked = (): unknown => staging.get('secret') ?? production.get('test');
    const hasRejected = (name: string): boolean => {
      production.set('secret', 1);
      staging.set('test', 1);
      return rejecting.has(name) || leaked() !== undefined;
    };
    await until('staging has rejected production', () => hasRejected('staging'));
    // From now on, the periodic push/pull can only choose the reused address.
    await third.close({ timeout: '1s' });
    await until('production has rejected staging', () => hasRejected('production'), 90_000);
    assert.deepEqual([leaked(), seed.members().length], [undefined, 2]);
    await until('the crashed member is gone', () => production.members().length === 1);
  });

test('a restarted member whose only peer is gone receives the data of a closing node', async (context) => {
  const seed = (await start(context, { listen: await freeAddress() })).set('k', 1);
  const options = { listen: await freeAddress(), peers: [addressOf(seed)] };
  const member = await start(context, options);
  const last = await start(context, { peers: options.peers });
  await last.ready({ members: 3 });
  await Promise.all([seed.close(), member.close()]);
  const restarted = (await start(context, options)).set('own', 1);
  await last.close({ timeout: '30s' });
  assert.equal(restarted.get('k'), 1);
});

test('nodes on one port range find each other, and reuse a free port', async (context) => {
  const port = await freePort({ count: 3 });
  const warnings: object[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) };
  const listen = `127.0.0.1:${port}-${port + 2}`;
  const first = (await start(context, { listen, logger })).set('k', 1);
  assert.deepEqual(warnings, []);
  const others = await Promise.all([start(context, { listen }), start(context, { listen })]);
  await Promise.all(others.map((cache) => cache.ready({ members: 3 })));
  await assert.rejects(createCache({ listen }), { code: 'address-in-use', message: /all ports are in use/ });
  await first.close();
  const outside = await start(context, { peers: [listen] });
  const replacement = await start(context, { listen });
  await Promise.all([outside.ready(), replacement.ready()]);
  assert.deepEqual([addressOf(replacement), replacement.get('k'), outside.get('k')], [`127.0.0.1:${port}`, 1, 1]);
});
