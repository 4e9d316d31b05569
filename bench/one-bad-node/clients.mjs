// The kinds of clients. Each is a function that sends one read or write, and rejects if that fails.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { eventually } from '#testing';
import { proxyArguments } from '../../test/integration/support/failover-recipes.ts';
import { ownLib } from '../aging/stores.mjs';
import { openBehindService, openGrpcClients } from './grpc-clients.mjs';

const value = 'v'.repeat(500);
const watcherCount = 6;
const checkIntervalMs = 1_000;
const timeouts = { socketTimeout: 1_500, connectTimeout: 500, sentinelCommandTimeout: 500 };
const variants = Object.entries({ '': {}, '+timeouts': timeouts });
const open = (options) => new Redis(options).on('error', () => {});
/** HAProxy's ports. Like a Kubernetes Service, `service` sends only new connections away from an unready node. */
const proxyPorts = { balanced: 6000, service: 6001, http: 8080, haproxy: 8081, nginx: 8082, grpc: 8083 };

export async function openClients(bench, addresses) {
  const startMs = performance.now();
  const stockClients = await openGrpcClients(addresses);
  for (const program of ['haproxy', 'nginx'])
    stockClients[`${program}+recipe`] = await openRecipe(bench, program, addresses);
  // The results depend on the phase of the nodes' and HAProxy's checks, so the time to start those programs must not shift it.
  await sleep(checkIntervalMs - ((performance.now() - startMs) % checkIntervalMs));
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
  return {
    ...clients,
    http: sendHttp,
    'grpc-service': await openBehindService(addresses, proxyPorts.grpc),
    ...stockClients,
  };
}

/** Writes are increments of a new key, and fail if they are applied twice. */
async function openRecipe(bench, program, addresses) {
  const port = proxyPorts[program];
  const nodes = addresses.map((host) => `${host}:9200`);
  bench.start(program, proxyArguments(program, bench.folder, port, nodes), /* quiet */ true);
  await eventually(program, () => requestHttp(port, 'GET', 'first').then(() => true));
  return async (key, isWrite) => {
    const count = await requestHttp(port, isWrite ? 'POST' : 'GET', isWrite ? `${key}?add=1` : key);
    if (isWrite && count !== '1') throw new Error(`the counter is ${count}`);
  };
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

function sendHttp(key, isWrite) {
  return requestHttp(proxyPorts.http, isWrite ? 'POST' : 'GET', key, isWrite ? value : undefined);
}

async function requestHttp(port, method, path, body) {
  const sent = request(`http://127.0.0.1:${port}/${path}`, { method, agent });
  const [response] = await once(sent.on('error', () => {}).end(body), 'response');
  const content = await text(response);
  if (response.statusCode >= 500) throw new Error(`status ${response.statusCode}`);
  return content;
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
  // The last line is that of the first server. It is repeated for each node.
  const section = (name, ...lines) => [
    ...[`listen ${name}`, `bind 127.0.0.1:${proxyPorts[name]}`, 'balance roundrobin', ...lines.slice(0, -1)],
    ...addresses.map((host, at) => lines.at(-1).replace('node1 node1', `node${at} ${host}`)),
  ];
  const page = readFileSync(new URL('../../docs/redis.md', import.meta.url), 'utf8');
  const manualLines = [.../^\| HAProxy \|.*/m.exec(page)[0].matchAll(/`(.+?)`/g)].map(([, line]) => line);
  // The manual adds this option for clients without timeouts.
  manualLines.push(`${manualLines.pop()} ${/append `(.+?)` to the `server` line/.exec(page)[1]}`);
  const readiness = 'option httpchk GET /-/ready';
  const server = (port) => `server node1 node1:${port} check port 9200 inter 1s fall 2`;
  const lines = [
    ...['global', 'maxconn 2000', 'defaults', 'option redispatch'],
    ...['timeout connect 1s', 'timeout client 1m', 'timeout server 1m'],
    ...section('balanced', ...manualLines),
    ...section('service', readiness, server(6379)),
    ...section('grpc', readiness, server(9200)),
    ...section('http', 'mode http', readiness, `${server(9200)} on-marked-down shutdown-sessions`),
  ];
  const file = join(bench.folder, 'haproxy.cfg');
  writeFileSync(file, `${lines.join('\n')}\n`);
  bench.start('haproxy', ['-q', '-f', file], /* quiet */ true);
  await eventually('HAProxy', () => sendHttp('first', false).then(() => true));
}
