// The kinds of clients. Each is a function that sends one read or write, and rejects if that fails.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { eventually } from '@dcache/testing';
import { Redis } from 'ioredis';
import { ownLib } from '../aging/stores.mjs';

const value = 'v'.repeat(500);
const watcherCount = 6;
const timeouts = { socketTimeout: 1_500, connectTimeout: 500, sentinelCommandTimeout: 500 };
const variants = Object.entries({ '': {}, '+timeouts': timeouts });
const open = (options) => new Redis(options).on('error', () => {});
/** HAProxy's ports. Like a Kubernetes Service, `service` sends only new connections away from an unready node. */
const proxyPorts = { balanced: 6000, service: 6001, http: 8080 };

export async function openClients(bench, addresses) {
  const { Client } = await import(join(ownLib, 'client.js'));
  const client = new Client({ address: addresses.map((host) => `${host}:9200`) });
  await startProxy(bench, addresses);
  const clients = { client: sendThrough([client]), watch: await openWatchers(Client, client, addresses) };
  Object.assign(clients, openSentinelClients(addresses));
  for (const [suffix, options] of variants) {
    for (const name of ['balanced', 'service']) {
      const pool = addresses.map(() => open({ ...options, port: proxyPorts[name] }));
      // HAProxy gives each node one of these connections only if no others arrive in between.
      await Promise.all(pool.map((connection) => once(connection, 'ready')));
      clients[`${name}${suffix}`] = sendThrough(pool);
    }
  }
  return { ...clients, http: sendHttp };
}

export function openSentinelClients(addresses) {
  const common = { sentinels: addresses.map((host) => ({ host, port: 26379 })), name: 'cache', failoverDetector: true };
  return Object.fromEntries(
    variants.map(([suffix, options]) => [`sentinel${suffix}`, sendThrough([open({ ...options, ...common })])]),
  );
}

function sendThrough(connections) {
  let turn = 0;
  return (key, isWrite) => {
    const connection = connections[turn++ % connections.length];
    return isWrite ? connection.set(key, value) : connection.get(key);
  };
}

const agent = new Agent({ keepAlive: true });

async function sendHttp(key, isWrite) {
  const sent = request(`http://127.0.0.1:${proxyPorts.http}/${key}`, { method: isWrite ? 'POST' : 'GET', agent });
  const [response] = await once(sent.on('error', () => {}).end(isWrite ? value : undefined), 'response');
  await once(response.resume(), 'end');
  if (response.statusCode >= 500) throw new Error(`status ${response.statusCode}`);
}

/** A request is a write, until its event reaches one of the watchers, which are spread over the nodes. */
async function openWatchers(Client, writer, addresses) {
  const waiting = new Map();
  const watch = async (at, onStart) => {
    const watcher = new Client({ address: `${addresses[at % addresses.length]}:9200` });
    for await (const { key } of watcher.watch({ prefix: `event${at}:`, onStart })) waiting.get(String(key))?.();
  };
  await Promise.all(Array.from({ length: watcherCount }, (_, at) => new Promise((resolve) => watch(at, resolve))));
  return () =>
    new Promise((resolve, reject) => {
      const key = `event${waiting.size % watcherCount}:${waiting.size}`;
      waiting.set(key, resolve);
      writer.set(key, '').catch(reject);
    });
}

async function startProxy(bench, addresses) {
  const section = (name, port, checks, more = 'on-marked-down shutdown-sessions') => [
    ...[`listen ${name}`, `bind 127.0.0.1:${proxyPorts[name]}`, 'balance roundrobin', ...checks],
    ...addresses.map((host, at) => `server node${at} ${host}:${port} check inter 1s fall 2 rise 2 ${more}`),
  ];
  const lines = [
    ...['global', 'maxconn 2000', 'defaults', 'option redispatch'],
    ...['timeout connect 1s', 'timeout client 1m', 'timeout server 1m'],
    ...section('balanced', 6379, ['option redis-check']),
    ...section('service', 6379, ['option redis-check'], ''),
    ...section('http', 9200, ['mode http', 'option httpchk GET /-/ready']),
  ];
  const file = join(bench.folder, 'haproxy.cfg');
  writeFileSync(file, `${lines.join('\n')}\n`);
  bench.start('haproxy', ['-q', '-f', file], /* quiet */ true);
  await eventually('HAProxy', () => sendHttp('first', false).then(() => true));
}
