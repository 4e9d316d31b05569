import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLent, times } from '#base';
import { until } from '#testing';
import { FakeCache } from '../../test/fake-cache.ts';
import { Client, get, start } from '../../test/http.ts';
import { KeyPages } from '../key-pages.ts';
import { partsOf } from './exchange.ts';
import { serveKeys } from './keys.ts';

const metadata = { revision: 1, expiresAtMs: 0, flags: 0 };

test('the values of a batch read are sent in few parts, from the pool', async () => {
  const found = times(100, () => ({ ...metadata, value: Buffer.alloc(100) }));
  const request = {
    kind: 'values',
    keys: times(100, (at) => Buffer.from(`key${at}`)),
    level: undefined,
    isHead: false,
  } as const;
  const exchange = { reservation: { read: (read: (admit: () => void) => unknown) => read(() => {}) } };
  const handler = Object.assign(new FakeCache(), { readMany: async () => found });
  const options = { handler, pages: new KeyPages(handler), nowMs: () => 0 };
  const body = await serveKeys(request, exchange as never, options, undefined);
  assert.deepEqual(Iterator.from(partsOf(body)!).map(isLent).toArray(), [true]);
});

test('a slow reader of batch reads gets its own values while another client reuses the buffers', async () => {
  const { cache, port } = await start();
  const requestFor = (name: string): string => {
    for (let at = 0; at < 100; at++) cache.values.set(name + at, { ...metadata, value: Buffer.alloc(900, name) });
    return get(`-/values?${times(100, (at) => `key=${name}${at}`).join('&')}`);
  };
  const received = async (client: Client, name: string, count: number): Promise<void> => {
    await until('all responses', () => client.text.split(']}\n').length > count);
    const value = `"value":"${Buffer.alloc(900, name).toString('base64')}"`;
    assert.equal(client.text.split(value).length - 1, 100 * count);
  };
  const slow = new Client(port);
  slow.socket.pause();
  // These responses do not fit in the buffers of the operating system.
  slow.send(requestFor('a').repeat(50));
  await received(new Client(port).send(requestFor('b').repeat(10)), 'b', 10);
  slow.socket.resume();
  await received(slow, 'a', 50);
});
