// The calls of each interface under common names. A read resolves with a truthy value for a hit. `subscribe` reports
// each change that the node at `eventsAddress`, or the node in this process, delivers.
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { timeoutMs } from './traffic.mjs';

const ignore = () => {};

export async function openApi(name, settings) {
  const api = await { client, redis, http, embedded, bcache }[name](settings);
  api.getOrSet ??= async (key, value) => (await api.get(key)) || void (await api.set(key, value));
  return api;
}

/** Starts a watch again whenever it fails, as an application would. */
async function keepWatching(watch) {
  for (;;) await Promise.allSettled([watch(), sleep(200)]);
}

async function client({ lib, address, eventsAddress, isProxied }) {
  const { Client } = await import(join(lib, 'client.js'));
  const cache = new Client({ address, timeoutMs, discover: !isProxied });
  const watcher = new Client({ address: eventsAddress, discover: false });
  return {
    get: (key) => cache.get(key),
    getMany: (keys) => cache.getMany(keys),
    set: (key, value) => cache.set(key, value, { ttl: '1h' }),
    setMany: (keys, value) => cache.setMany(keys.map((key) => ({ key, value }))),
    setIfAbsent: (key, value) =>
      cache.set(key, value, { ifAbsent: true }).catch((error) => {
        if (error.code !== 'precondition-failed') throw error;
      }),
    touch: (key) => cache.touch(key, '1h'),
    increment: (key) => cache.increment(key),
    delete: (key) => cache.delete(key),
    subscribe: (onEvent) =>
      void keepWatching(async () => {
        for await (const { kind } of watcher.watch({ prefix: 'key:' })) if (kind === 'set') onEvent();
      }),
  };
}

async function redis({ address, eventsAddress, hasEngine }) {
  const { Redis } = await import('ioredis');
  const cache = new Redis(address).on('error', ignore);
  return {
    cache,
    get: (key) => cache.getBuffer(key),
    getMany: (keys) => cache.mgetBuffer(keys),
    set: (key, value) => cache.set(key, value, 'EX', 3_600),
    setMany: (keys, value) => cache.mset(keys.flatMap((key) => [key, value])),
    setIfAbsent: (key, value) => cache.set(key, value, 'NX'),
    touch: (key) => cache.expire(key, 3_600),
    increment: (key) => cache.multi().incr(key).expire(key, 3_600).exec(),
    delete: (key) => cache.del(key),
    async subscribe(onEvent) {
      const subscriber = new Redis(eventsAddress).on('error', ignore).on('pmessage', onEvent);
      if (!hasEngine) await subscriber.config('SET', 'notify-keyspace-events', 'E$');
      await subscriber.psubscribe('__keyevent@0__:*');
    },
  };
}

function http({ address, eventsAddress }) {
  const agent = new Agent({ keepAlive: true, maxSockets: 256 });
  const open = async (url, options, body) =>
    (await once(request(url, options).on('error', ignore).end(body), 'response'))[0];
  const call = async (method, path, body, headers) => {
    const response = await open(`http://${address}/${path}`, { method, agent, headers }, body);
    await once(response.resume(), 'end');
    if (![200, 404, 412].includes(response.statusCode)) throw new Error(`${method} returned ${response.statusCode}`);
    return response.statusCode === 200;
  };
  return {
    get: (key) => call('GET', key),
    set: (key, value) => call('POST', `${key}?ttl=1h`, value),
    setIfAbsent: (key, value) => call('POST', key, value, { 'if-none-match': '*' }),
    touch: (key) => call('POST', `${key}?touch=1h`),
    increment: (key) => call('POST', `${key}?add=1`),
    delete: (key) => call('DELETE', key),
    subscribe: (onEvent) =>
      void keepWatching(async () => {
        const input = await open(`http://${eventsAddress}/-/watch?prefix=key:`, {});
        for await (const line of createInterface({ input })) if (line.includes('"kind":"set"')) onEvent();
      }),
  };
}

async function embedded({ lib, listen, peers, maxBytes, dataDir }) {
  const { embedRedis } = await import(join(lib, 'embedded.js'));
  const cluster = peers.length > 1 && { listen, peers, expect: peers.length, secret: 'secret-of-the-benchmark' };
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const node = await embedRedis({ ...cluster, maxBytes, dataDir, eviction: 's3fifo', logger });
  const api = await redis({ address: node.url, eventsAddress: node.url });
  node.accelerate(api.cache);
  return { ...api, status: () => node.status(), stop: () => api.cache.quit().then(() => node.stop()) };
}

async function bcache({ lib, listen, peers, maxBytes }) {
  const { createCache } = await import(join(lib, 'bcache.js'));
  const keyring = [Buffer.alloc(32, 'key').toString('base64')];
  const cache = await createCache({ ...(peers.length > 1 && { listen, peers, keyring }), maxBytes });
  cache.on('error', ignore);
  await cache.ready({ members: peers.length });
  return {
    get: (key) => cache.get(key),
    async getOrSet(key, value) {
      let isHit = true;
      await cache.getOrSet(key, () => {
        isHit = false;
        return value;
      });
      return isHit;
    },
    set: (key, value) => cache.set(key, value, '1h'),
    setMany: (keys, value) => cache.setMany(keys.map((key) => [key, value])),
    touch: (key) => cache.touch(key, '1h'),
    increment: (key) => cache.increment(key),
    delete: (key) => cache.delete(key),
    subscribe: (onEvent) => void cache.on('set', onEvent),
    // bcache has no leader, so the faults of a leader affect the first node.
    status: () => ({ isReady: true, role: listen === peers[0] ? 'leader' : 'follower' }),
    stop: () => cache.close(),
  };
}
