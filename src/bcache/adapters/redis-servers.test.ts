import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RedisBusClient } from './redis-client.ts';
import { locatorOf } from './redis-servers.ts';

const { signal } = new AbortController();

test("the bus follows the primary of node-redis's Sentinel client, but not while that knows none", async () => {
  const primary = { options: { socket: { host: 'a', port: 1 } } };
  let address: object | undefined = primary.options.socket;
  const sentinel = {
    isOpen: false,
    getMasterNode: () => address,
    _execute: async (isReadonly: boolean, run: (client: object) => object) => run(isReadonly ? {} : primary),
  };
  await assert.rejects(locatorOf(sentinel)(0, signal), /not connected/);
  sentinel.isOpen = true;
  const { client, mayHaveMoved, isClusterNode } = await locatorOf(sentinel)(0, signal);
  assert.deepEqual([client, isClusterNode, mayHaveMoved()], [primary, false, false]);
  address = undefined;
  assert.equal(mayHaveMoved(), false);
  address = { host: 'a', port: 2 };
  assert.equal(mayHaveMoved(), true);
});

test('after all known nodes of a cluster have failed, a temporary client asks for the current ones', async () => {
  for (const library of ['ioredis', 'node-redis']) {
    let openCount = 0;
    const clusterOf = (...hosts: readonly string[]): RedisBusClient => {
      const clients = hosts.map((host) => ({ options: { host } }));
      let isOpen = false;
      const setOpen = async (value: boolean): Promise<void> => {
        openCount += Number(value) - Number(isOpen);
        isOpen = value;
      };
      const cluster = {
        ...(library === 'ioredis' ? { nodes: () => [...clients] } : { masters: clients.map((client) => ({ client })) }),
        nodeClient: ({ client }: { client: object }) => client,
        duplicate: () => clusterOf('new'),
        on() {},
        connect: () => setOpen(true),
        disconnect: () => setOpen(false),
      };
      return cluster;
    };
    const locate = locatorOf(clusterOf('b', 'a'));
    const servers = await Promise.all([0, 1, 2, 3].map((failures) => locate(failures, signal)));
    assert.deepEqual(
      servers.map(({ client }) => client.options!.host),
      ['a', 'b', 'new', 'a'],
    );
    assert.deepEqual([servers.some(({ mayHaveMoved }) => mayHaveMoved()), openCount], [false, 0]);
  }
});

test('the bus leaves a removed cluster node, also if it chose that node before the client knew any', async () => {
  const node = (host: string): object => ({ options: { host } });
  let nodes: object[] = [];
  const copy = { nodes: () => [node('a')], on() {}, async connect() {}, disconnect() {} };
  const { mayHaveMoved } = await locatorOf({ nodes: () => nodes, duplicate: () => copy } as RedisBusClient)(0, signal);
  assert.equal(mayHaveMoved(), false);
  nodes = [node('b')];
  assert.equal(mayHaveMoved(), true);
});

test('the bus leaves a discovered cluster node once the client has listed it and then dropped it', async () => {
  const node = (host: string): object => ({ options: { host } });
  let nodes = [node('failed')];
  const copy = { nodes: () => [node('a')], on() {}, async connect() {}, disconnect() {} };
  const { mayHaveMoved } = await locatorOf({ nodes: () => nodes, duplicate: () => copy } as RedisBusClient)(1, signal);
  nodes = [node('a')];
  assert.equal(mayHaveMoved(), false);
  nodes = [node('b')];
  assert.equal(mayHaveMoved(), true);
});

test("the bus limits the wait for a Sentinel, unless the application's client does", async () => {
  for (const sentinelCommandTimeout of [undefined, 5_000]) {
    const client = { on() {}, options: { sentinels: [{ host: 's' }], sentinelCommandTimeout } };
    const { overrides } = await locatorOf(client as never)(0, signal);
    assert.partialDeepStrictEqual(overrides, { sentinelCommandTimeout: sentinelCommandTimeout ?? 1_000 });
  }
});
