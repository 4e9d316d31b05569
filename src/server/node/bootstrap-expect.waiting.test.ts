import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { silentLogger, systemClock } from '#base';
import { eventually, freePort, temporaryDirectory } from '#testing';
import { writeBootstrapMarker } from '../cluster/bootstrap/bootstrap-marker.ts';
import { newClusterId } from '../log/cluster-id.ts';
import { LocalLog } from '../log/local-log.ts';
import { Server } from './server.ts';

test('equal nodes wait for each other, and more than the expected ones found one cluster', async (t) => {
  const addresses: string[] = [];
  for (let at = 0; at < 5; at++) addresses.push(`127.0.0.1:${await freePort()}`);
  const servers = addresses.map(
    (addr, at) => new Server({ id: `n${9 - at}`, http: true, addr, rpcPort: 0, join: addresses, bootstrapExpect: 3 }),
  );
  t.after(() => Promise.all(servers.map((server) => server.stop())));
  for (const server of servers.slice(0, 2)) await server.start();
  const response = await fetch(`http://${servers[0]!.rpcAddr}/key`, { method: 'POST', body: 'value' });
  assert.equal(response.status, 503, await response.text());
  assert.equal(servers[0]!.status().cluster, undefined);

  await Promise.all(servers.slice(2).map((server) => server.start()));
  await eventually('all are ready', () => servers.every((server) => server.isReady));
  assert.equal(new Set(servers.map((server) => server.status().cluster)).size, 1);
});

test('a node that still waits for others can be stopped', async () => {
  const addr = `127.0.0.1:${await freePort()}`;
  const server = new Server({ http: true, addr, rpcPort: 0, join: [addr], bootstrapExpect: 2, drainMs: 1 });
  await server.start();
  await server.drain();
  await server.stop();
  assert.equal(server.status().cluster, undefined);
});

test('no cluster is bootstrapped while a listed node accepts connections but is silent', async (t) => {
  const addresses: string[] = [];
  for (let at = 0; at < 3; at++) addresses.push(`127.0.0.1:${await freePort()}`);
  const sockets: Socket[] = [];
  const frozen = createServer((socket) => sockets.push(socket.on('error', () => {})));
  frozen.listen(Number(addresses[2]!.split(':')[1]), '127.0.0.1');
  const end = (): void => {
    frozen.close();
    for (const socket of sockets) socket.destroy();
  };
  t.after(end);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const options = { http: true, rpcPort: 0, join: addresses, bootstrapExpect: 2 };
  const servers = addresses.slice(0, 2).map((addr, at) => new Server({ ...options, id: `n${at}`, addr }, { logger }));
  t.after(() => Promise.all(servers.map((server) => server.stop())));
  for (const server of servers) await server.start();
  await eventually('a node says why it waits', () => warnings.some((one) => one.startsWith('waiting for a cluster')));
  assert.equal(servers[0]!.status().cluster, undefined);
  end();
  await eventually('all are ready', () => servers.every((server) => server.isReady));
});

test('the chosen node continues if it has crashed before the first entry of its cluster', async (t) => {
  const dataDir = temporaryDirectory('dcache-');
  const log = await LocalLog.open({ inMemory: false, dataDir, name: 'n0', clock: systemClock, logger: silentLogger });
  const cluster = newClusterId();
  await writeBootstrapMarker(log, cluster);
  await log.adoptCluster(cluster);
  await log.storage.close();
  const addr = `127.0.0.1:${await freePort()}`;
  const options = { id: 'n0', http: true, addr, rpcPort: 0, join: [addr], bootstrapExpect: 3 };
  const server = new Server({ ...options, inMemory: false, dataDir });
  t.after(() => server.stop());
  await server.start();
  await eventually('it is ready', () => server.isReady);
  assert.equal(server.status().cluster, cluster);
  assert.ok(!(await readdir(dataDir)).includes('bootstrapping'));
});
