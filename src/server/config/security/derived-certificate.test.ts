import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { connect, createServer } from 'node:tls';
import { deriveCertificate, deriveRoot } from './derived-certificate.ts';

async function vouches(permitted: readonly string[], name: string): Promise<boolean> {
  const server = createServer(deriveCertificate('secret', 'client', [name]), (peer) =>
    peer.on('error', () => {}).end(),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const ca = deriveRoot('secret', 'client', permitted);
  const socket = connect({ host: '127.0.0.1', port, ca, servername: name.replace('*', 'any') });
  const isTrusted = await once(socket, 'secureConnect').then(Boolean, () => false);
  socket.destroy();
  server.close();
  return isTrusted;
}

test('a root vouches for its names, and not for their subdomains', async () => {
  const names = ['app', '*.pods.example', 'web.example', 'eu.WEB.example'];
  for (const name of names) assert.equal(await vouches(names, name), true, name);
  for (const name of ['billing.app', '*.billing.app', 'a.eu.web.example', 'other.example'])
    assert.equal(await vouches(names, name), false, name);
});
