import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { Status } from '#grpc/client';
import { until } from '#testing';
import { Client } from '../client.ts';
import { FakeServer } from '../test/fake-server.ts';
import { Link } from './link.ts';
import { Topology } from './topology.ts';

/** The client knows only the seed, which announces another server as its leader. */
async function start(context: TestContext, discover = true) {
  const seed = await new FakeServer('seed').start();
  const leader = await new FakeServer('leader').start();
  for (const server of [seed, leader]) server.servers = [seed.info(), leader.info(true)];
  const client = new Client({ address: seed.address, token: 'secret', discover });
  context.after(async () => {
    await client.close();
    await Promise.all([seed.stop(), leader.stop()]);
  });
  const writesToLeader = async (): Promise<boolean> => {
    const before = leader.sets.length;
    await client.set('k', 'v');
    return leader.sets.length > before;
  };
  return { seed, leader, client, writesToLeader };
}

for (const discover of [true, false])
  test(`another cluster at an announced address gets no call and no token, with discover: ${discover}`, async (context) => {
    const { seed, leader, client } = await start(context, discover);
    leader.cluster = 'another';
    await client.servers();
    await assert.rejects(client.admin.status(leader.address), /does not reach the same cluster/);
    await Promise.all([client.set('k', 'v'), client.get('k'), client.get('k'), client.admin.transferLeadership()]);
    await client.admin.leave('leader');
    assert.equal(leader.sets.length + leader.gets + leader.sessions + leader.leaves + leader.transfers, 0);
    assert.deepEqual(new Set(leader.identifyTokens), new Set([undefined]));
    assert.equal(seed.leaves, 1);
  });

for (const refusal of ['unimplemented', 'unauthenticated'] as const) {
  test(`a server at an announced address gets no token if it refuses the check as ${refusal}`, async (context) => {
    const { leader, client, writesToLeader } = await start(context);
    leader.identifyStatus = Status[refusal];
    await client.servers();
    await assert.rejects(client.admin.status(leader.address), /did not identify its cluster without a token/);
    assert.equal(await writesToLeader(), false);
    assert.deepEqual(new Set(leader.identifyTokens), new Set([undefined]));
  });

  test(`servers up to 0.6.0, which refuse the check as ${refusal}, are checked by their status`, async (context) => {
    const { seed, leader, client, writesToLeader } = await start(context);
    for (const server of [seed, leader]) server.identifyStatus = Status[refusal];
    leader.cluster = 'another';
    await client.servers();
    await assert.rejects(client.admin.status(leader.address), /does not reach the same cluster/);
    leader.cluster = seed.cluster;
    await until('the leader is used', writesToLeader);
  });
}

test('each connection is checked, and only a seed can introduce a new cluster', async (context) => {
  const { seed, leader, client, writesToLeader } = await start(context);
  await until('the leader is used', writesToLeader);
  leader.cluster = 'restarted';
  leader.breakAll();
  const checks = leader.identifyTokens.length;
  await until('the address is checked again', async () => {
    assert.equal(await writesToLeader(), false);
    return leader.identifyTokens.length > checks;
  });
  assert.equal(await writesToLeader(), false);
  seed.cluster = 'restarted';
  await client.servers();
  await until('the new cluster is used', writesToLeader);
});

test('calls do not wait for a silent member, and close ends its connection', async (context) => {
  const { seed, client } = await start(context);
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  context.after(() => silent.close());
  await once(silent, 'listening');
  seed.servers = [{ ...seed.info(true), rpcAddr: `127.0.0.1:${(silent.address() as AddressInfo).port}` }];
  const [[socket]] = await Promise.all([once(silent, 'connection') as Promise<[Socket]>, client.servers()]);
  await client.set('k', 'v');
  await client.admin.leave('seed');
  assert.deepEqual([seed.sets.length, seed.leaves], [1, 1]);
  await client.close();
  await until('the connection is closed', () => socket.destroyed);
});

test('the process ends after close, at any stage of the check of an address', async (context) => {
  const { seed } = await start(context);
  const program = `
    import { Client } from '${new URL('../client.ts', import.meta.url)}';
    for (let turns = 0; turns < 8; turns++) {
      const client = new Client({ address: '${seed.address}' });
      await client.servers();
      for (let i = 0; i < turns; i++) await new Promise(setImmediate);
      await client.close();
    }`;
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { timeout: 60_000 });
});

test('a server is compared with up to two others, and never with itself', () => {
  const makeLink = (address: string): Link => new Link(address, { tls: undefined, token: undefined });
  const alternatives = [1, 2, 5].map((length) => {
    const seeds = Array.from({ length }, (_, at) => `127.0.0.1:${at + 1}`);
    const topology = new Topology({ seeds, discover: false, makeLink, start: 0 });
    return topology.alternativesTo(topology.link(seeds[0]!)).map(({ address }) => address);
  });
  assert.deepEqual(alternatives, [[], ['127.0.0.1:2'], ['127.0.0.1:2', '127.0.0.1:3']]);
});
