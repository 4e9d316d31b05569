import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { freePort } from './free-port.ts';
import { releasePort } from './reserved-ports.ts';

test('a free port is available for TCP and UDP, and is never assigned to an outgoing connection', async () => {
  const port = await freePort();
  assert.ok(port >= 10_000 && port < 32_768, `${port}`);
  const server = createServer().listen(port, '127.0.0.1');
  const socket = createSocket('udp4').bind(port, '127.0.0.1');
  await Promise.all([once(server, 'listening'), once(socket, 'listening')]);
  server.close();
  socket.close();
});

test('processes that request ports at the same time get different ones', async () => {
  const module = new URL('./free-port.ts', import.meta.url);
  const program = `import { freePort } from ${JSON.stringify(module)};
    let draws = 0;
    Math.random = () => 0.5 + draws++ / 12_000;
    console.log(await freePort());
    process.stdin.resume();`;
  const children = Array.from({ length: 3 }, () =>
    spawn(process.execPath, ['--input-type=module', '--eval', program], { stdio: ['pipe', 'pipe', 'inherit'] }),
  );
  const ports = await Promise.all(children.map(async ({ stdout }) => String((await once(stdout, 'data'))[0])));
  for (const child of children) child.stdin.end();
  assert.equal(new Set(ports).size, 3, ports.join());
});

test('consecutive ports are all free, and ports in use by TCP or UDP are skipped', async (context) => {
  const first = await freePort({ count: 6 });
  for (let port = first; port < first + 6; port++) releasePort(port);
  const server = createServer().listen(first + 1, '127.0.0.1');
  const socket = createSocket('udp4').bind(first + 3, '127.0.0.1');
  await Promise.all([once(server, 'listening'), once(socket, 'listening')]);
  // Selects the rows that contain a used port first.
  const rows = [first, first + 2, first + 4];
  context.mock.method(Math, 'random', () => (rows.shift()! - 20_000 + 0.5) / (12_000 - 2));
  assert.equal(await freePort({ count: 2 }).catch(() => 'none'), first + 4);
  server.close();
  socket.close();
});

test('an address of another machine causes an error and not an endless search', async () => {
  await assert.rejects(freePort({ host: '192.0.2.1' }), /EADDRNOTAVAIL/);
});
