import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { type Certificate, HandClock, TestCa, temporaryDirectory } from '#testing';
import { resolveOptions } from '../settings/options.ts';
import { Security } from './security.ts';
import { Tls } from './tls.ts';

const skip = spawnSync('openssl', ['version']).error ? 'openssl is not on the PATH' : false;
const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const [kept, revoked] = ['the-1st-token-is-kept', 'the-2nd-token-is-revoked'];

/** Starts the security of node1. Its CA file also has a retired CA, which expires after a day. */
function start({ days = 365, caDays = 3_650, skewMs = 0 } = {}) {
  const directory = temporaryDirectory('dcache-reload-');
  const [cert, key, bundle, tokens] = ['cert', 'key', 'bundle', 'tokens'].map((name) => join(directory, name)) as [
    string,
    string,
    string,
    string,
  ];
  const ca = new TestCa(directory, 'current', caDays);
  const retired = new TestCa(directory, 'retired', 1);
  const install = (issued: Certificate): void => {
    copyFileSync(issued.cert, cert);
    copyFileSync(issued.key, key);
  };
  install(ca.issue('node1', days));
  writeFileSync(bundle, `${readFileSync(retired.cert)}${readFileSync(ca.cert)}`);
  writeFileSync(tokens, `${kept}\n${revoked}\n`);
  const clock = new HandClock();
  clock.wallAheadMs = Date.now() + skewMs;
  const log: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (_: object, message: string) => void log.push(message),
    error: (fields: { readonly err?: Error }) => void log.push(fields.err!.message),
  };
  const options = resolveOptions({
    id: 'node1',
    http: true,
    authTokenFile: tokens,
    ...{ serverTlsCertFile: cert, serverTlsKeyFile: key, peerTlsCertFile: cert, peerTlsKeyFile: key },
    peerTlsCaFile: bundle,
  });
  const security = new Security(options, clock, logger);
  security.start();
  /** Moves the date, and lets the node poll its files twice. */
  const pass = (ms = 0): void => {
    clock.wallAheadMs += ms;
    clock.pass(4_000);
  };
  const daysLeft = (flag: string): number =>
    Math.round((security.tls!.expiries.find((one) => one.flag === flag)!.expiresAtMs - Date.now()) / dayMs);
  return { security, ca, directory, cert, key, bundle, tokens, install, pass, daysLeft, log };
}

test('an expired CA that no connection needs prevents neither a start nor a renewal', { skip }, () => {
  const { security, ca, install, pass, daysLeft, log } = start({ skewMs: 2 * dayMs });
  install(ca.issue('node1', 400));
  pass();
  assert.equal(daysLeft('server-tls-cert-file'), 400);
  assert.deepEqual([security.health, log], [{ warnings: [], canRestart: true }, []]);
});

test('a CA file is rejected if all of its CAs have expired', { skip }, () => {
  assert.throws(() => start({ caDays: 2, skewMs: 3 * dayMs }), /--peer-tls-ca-file \S+ expired on .*; renew/);
});

test('a token is revoked while a TLS file is invalid or missing', { skip }, () => {
  for (const damage of [rmSync, (path: string) => writeFileSync(path, 'damaged')])
    for (const name of ['cert', 'key', 'bundle'] as const) {
      const node = start();
      damage(node[name]);
      node.pass();
      writeFileSync(node.tokens, `${kept}\n`);
      node.pass();
      assert.throws(() => node.security.tokens!.check(`Bearer ${revoked}`, 'read'), { code: 'unauthenticated' });
      node.security.tokens!.check(`Bearer ${kept}`, 'write');
    }
});

test('a certificate is renewed while the CA file and the token file are rejected', { skip }, () => {
  const { security, ca, bundle, tokens, install, pass, daysLeft } = start();
  rmSync(tokens);
  writeFileSync(bundle, 'damaged');
  install(ca.issue('node1', 400));
  pass();
  assert.deepEqual([daysLeft('server-tls-cert-file'), daysLeft('peer-tls-ca-file')], [400, 3_650]);
  assert.ok(security.tls!.provesNames);
});

test('a CA is added while the certificate is rejected', { skip }, () => {
  const { directory, cert, bundle, pass, daysLeft } = start();
  writeFileSync(cert, 'damaged');
  writeFileSync(bundle, readFileSync(new TestCa(directory, 'next', 5_000).cert), { flag: 'a' });
  pass();
  assert.deepEqual([daysLeft('server-tls-cert-file'), daysLeft('peer-tls-ca-file')], [365, 5_000]);
});

test('a rejected file is logged once, and the node cannot restart until it is repaired', { skip }, () => {
  const { security, bundle, pass, log } = start();
  const text = readFileSync(bundle);
  writeFileSync(bundle, 'damaged');
  pass();
  pass();
  const reason = `--peer-tls-ca-file ${bundle} contains no certificate in PEM format`;
  assert.deepEqual(log, [reason]);
  assert.deepEqual(security.health, {
    warnings: [`node1: a restart would fail, because ${reason}`],
    canRestart: false,
  });
  writeFileSync(bundle, text);
  pass();
  assert.deepEqual(security.health, { warnings: [], canRestart: true });
});

test('a certificate that is not valid yet is loaded when its time comes', { skip }, () => {
  const { security, ca, install, pass, daysLeft } = start();
  install(ca.issue('node1', 400));
  pass(-hourMs);
  assert.match(security.health.warnings.join(), /is not valid before/);
  pass(hourMs);
  assert.deepEqual([daysLeft('server-tls-cert-file'), security.health.canRestart], [400, true]);
});

test('a certificate announces its expiry early, and then once a day', { skip }, () => {
  const { security, ca, cert, install, pass, log } = start();
  pass(334 * dayMs);
  assert.equal(log.join(), '');
  pass(dayMs + hourMs);
  pass(hourMs);
  pass(dayMs);
  const subject = `the certificate CN=node1 for --server-tls-cert-file ${cert}`;
  assert.deepEqual(
    log.map((line) => line.split(',')[0]),
    [`${subject} expires within 30 days`, `${subject} expires within 29 days`],
  );
  assert.deepEqual(security.health, { warnings: [`node1: ${log[1]}`], canRestart: true });
  pass(29 * dayMs);
  assert.ok(log[2]!.startsWith(`${subject} expired on`));
  assert.equal(security.health.canRestart, false);
  install(ca.issue('node1', 800));
  pass();
  assert.deepEqual(security.health, { warnings: [], canRestart: true });
});

test('a certificate that lives for a day raises no warning until its last hour', { skip }, () => {
  const { pass, log } = start({ days: 1 });
  pass(22.9 * hourMs);
  assert.deepEqual(log, []);
  pass(hourMs / 2);
  assert.match(log.join(), /expires within a day/);
});

test('a certificate expires with its CA', { skip }, () => {
  const { security, pass, daysLeft } = start({ caDays: 100 });
  assert.equal(daysLeft('peer-tls-cert-file'), 100);
  pass(95.5 * dayMs);
  assert.equal(security.health.warnings.length, 1);
  assert.match(security.health.warnings[0]!, /CN=current .* expires within 5 days/);
});

test('a root in the chain file counts, unless it had expired when the certificate was issued', { skip }, () => {
  const directory = temporaryDirectory('dcache-chain-');
  const ca = new TestCa(directory, 'root', 100);
  const { cert, key } = ca.issue('node1', 365);
  const daysLeftWith = (root: Buffer): number => {
    const chain = join(directory, 'chain');
    writeFileSync(chain, `${readFileSync(cert)}${root}`);
    const [expiry] = new Tls({ serverCert: chain, serverKey: key }, 'node1', Date.now()).expiries;
    return Math.round((expiry!.expiresAtMs - Date.now()) / dayMs);
  };
  assert.equal(daysLeftWith(readFileSync(ca.cert)), 100);
  assert.equal(daysLeftWith(readFileSync(ca.expiredCopy())), 365);
  const intermediate = ca.expiredCopy(new TestCa(directory, 'parent'));
  assert.ok(daysLeftWith(readFileSync(intermediate)) < 0, 'clients need an intermediate CA from the chain');
});
