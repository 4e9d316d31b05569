import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { before, test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { type Certificate, TestCa, temporaryDirectory, until } from '#testing';
import { Tls } from './tls.ts';

const isMissing = spawnSync('openssl', ['version']).error !== undefined;
if (isMissing && process.env['DCACHE_CI'])
  throw new Error('openssl is not installed; on Debian: apt-get install openssl');
const skip = isMissing ? 'openssl is not on the PATH' : false;
const folder = temporaryDirectory('dcache-tls-');
let ca: TestCa;
let own: Certificate;
let others: Certificate;

before(() => {
  if (isMissing) return;
  ca = new TestCa(folder, 'nodes');
  own = ca.issue('node1');
  others = ca.issue('node2');
});

/** A node `name` that uses the certificate `server` for incoming connections, and `peer` for outgoing ones. */
function make(name: string, server: Certificate, peer?: Certificate, peerCa: string | undefined = ca.cert): Tls {
  const files = { serverCert: server.cert, serverKey: server.key, peerCert: peer?.cert, peerKey: peer?.key, peerCa };
  return new Tls(files, name, Date.now());
}

test('a certificate without the name of its own node is refused, and the error has the flag, the file and the names', {
  skip,
}, () => {
  assert.ok(make('node1', own, own).provesNames);
  assert.ok(make('localhost', own, own), 'a DNS name is as good');
  for (const [flag, server, peer] of [
    ['server-tls-cert-file', others, own],
    ['peer-tls-cert-file', own, others],
  ] as const)
    assert.throws(() => make('node1', server, peer), {
      name: 'TypeError',
      message: `--${flag} ${others.cert} is not valid for this node: it has the names node2, localhost, but with --peer-tls-ca-file, its common name or a DNS name must match --id node1`,
    });
  assert.throws(() => make('node1', own), { message: /^--peer-tls-ca-file requires --peer-tls-cert-file and its key/ });
});

test('if peers prove no names, a certificate can have any name', { skip }, () => {
  const { cert, key } = others;
  assert.ok(!new Tls({ serverCert: cert, serverKey: key }, 'node1', Date.now()).provesNames);
});

test('a peer with the certificate of another node is refused, on either side', { skip }, async () => {
  const node2 = make('node2', others, others);
  const answered: TLSSocket[] = [];
  const server: Server = createServer(
    make('node1', own, own).serve(
      false,
      (socket) => void answered.push(socket),
      () => {},
    ).accept,
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const dialled: TLSSocket[] = [];
  try {
    const dial = (name: string): TLSSocket => {
      const socket = node2.dial({ host: '127.0.0.1', port }, name);
      dialled.push(socket);
      return socket;
    };
    await once(dial('node1'), 'secureConnect');
    await until('it was answered', () => answered.length > 0);
    const judge = make('node1', own, own);
    assert.equal(judge.peerFault(answered[0]!, 'node2'), undefined);
    assert.equal(judge.peerFault(answered[0]!, 'impostor'), 'its certificate is not valid for impostor');
    await assert.rejects(once(dial('impostor'), 'secureConnect'), {
      message: `the certificate presented by 127.0.0.1:${port} is not valid for impostor`,
    });
  } finally {
    for (const socket of [...answered, ...dialled]) socket.destroy();
    server.close();
  }
});

test('an empty key, the key of another certificate and a damaged certificate are refused with a remedy', {
  skip,
}, () => {
  const file = join(folder, 'unusable.pem');
  writeFileSync(file, '');
  assert.throws(() => make('node1', { ...own, key: file }, own), /server-tls-key-file .* is empty; it must contain/);
  assert.throws(() => make('node1', own, { ...own, key: file }), /peer-tls-key-file .* is empty; it must contain/);
  assert.throws(() => make('node1', { ...own, key: others.key }, own), /; use this certificate's private key/);
  writeFileSync(file, '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----');
  assert.throws(() => make('node1', own, own, file), /; use a complete certificate/);
});
