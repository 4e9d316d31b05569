import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { silentLogger } from '#base';
import { Server } from '#server';
import { temporaryDirectory, until } from '#testing';
import type { EmbeddedOptions, EmbeddedRedis } from './options.ts';
import { claimPassword, generatePassword } from './password-file.ts';
import { embedRedis } from './test/embedded.ts';

const noAuth = '-NOAUTH Authentication required.';

async function start(t: TestContext, options: EmbeddedOptions): Promise<EmbeddedRedis & { readonly log: string[] }> {
  const log: string[] = [];
  const warn = (_: object, message: string): void => {
    // This warning depends on the machine's load.
    if (message !== 'detected a slow request') log.push(message);
  };
  const logger = { ...silentLogger, warn };
  const redis = await embedRedis({ drainMs: 0, ...options, logger });
  t.after(() => redis.stop());
  return Object.assign(redis, { log });
}

/** Sends commands on a new connection, and returns the first line of each reply. */
async function send(port: number, ...commands: readonly string[]): Promise<string[]> {
  const socket = connect(port, '127.0.0.1');
  const encode = (words: string[]): string =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  socket.write(commands.map((command) => encode(command.split(' '))).join(''));
  let lines: string[] = [];
  let text = '';
  for await (const bytes of socket) {
    text += bytes;
    lines = text.split('\r\n').slice(0, -1);
    if (lines.length >= commands.length) break;
  }
  return lines;
}

test('a node without a secret rejects strangers, and explains that once', async (t) => {
  const redis = await start(t, { http: true });
  const client = new Redis(redis.url);
  assert.equal(await client.set('session', 'private'), 'OK');
  client.disconnect();
  assert.deepEqual(redis.log, []);
  assert.deepEqual(await send(redis.port, 'PING', 'GET session'), [noAuth, noAuth]);
  await until('the node explains the rejection', () => redis.log.length > 0);
  assert.equal((await fetch(`http://127.0.0.1:${redis.port}/session`)).status, 401);
  await redis.status();
  assert.match(redis.log.join('\n'), /^rejected a client .* redis\.url .* set requirePassword: false$/);
  assert.notEqual((await start(t, {})).password, redis.password);
});

test('requirePassword: false turns the password off, but not a secret', async (t) => {
  const open = await start(t, { requirePassword: false });
  assert.deepEqual([open.url, await send(open.port, 'PING')], [`redis://127.0.0.1:${open.port}`, ['+PONG']]);
  const closed = await start(t, { requirePassword: false, secret: 'a-secret-of-this-test' });
  assert.deepEqual(await send(closed.port, 'PING'), [noAuth]);
});

test('the password satisfies no check that requires a secret', async (t) => {
  const redis = await start(t, { http: true });
  assert.throws(() => redis.nodeHandler('/redis'), /requires the secret option/);
  await assert.rejects(start(t, { metricsToken: 'a-token-for-the-metrics' }), /metricsToken requires a secret/);
});

test('processes that share a directory share its password, also after a takeover and a restart', async (t) => {
  const dataDir = temporaryDirectory('dcache-password-');
  const [first, second] = await Promise.all([start(t, { dataDir }), start(t, { dataDir })]);
  const { password } = first;
  assert.equal(second.password, password);
  const path = join(dataDir, 'dcache.private', 'password');
  assert.equal(readFileSync(path, 'utf8'), `${password}\n`);
  if (process.platform !== 'win32') assert.equal(statSync(path).mode & 0o777, 0o600);
  for (const redis of [first, second]) assert.deepEqual(await send(redis.port, 'PING'), [noAuth]);
  await first.stop();
  assert.deepEqual(await send(second.port, 'SET k v', `AUTH ${password}`, 'SET k v'), [noAuth, '+OK', '+OK']);
  await second.stop();
  assert.equal((await start(t, { dataDir })).password, password);
});

test('a password that cannot be saved prevents no start', async (t) => {
  const dataDir = temporaryDirectory('dcache-password-');
  mkdirSync(join(dataDir, 'dcache.private', 'password'), { recursive: true });
  const host = await start(t, { dataDir });
  const other = await start(t, { dataDir });
  assert.match(host.log.join(), /cannot save the generated password/);
  assert.deepEqual(await send(other.port, 'PING', `AUTH ${host.password}`), [noAuth, '+OK']);
  assert.equal(other.password, host.password);
});

test('concurrent claims agree on one password, and a damaged file is replaced', async () => {
  const dataDir = temporaryDirectory('dcache-password-');
  const claims = await Promise.all(Array.from({ length: 20 }, () => claimPassword(dataDir, generatePassword())));
  assert.equal(new Set(claims).size, 1);
  assert.deepEqual(readdirSync(join(dataDir, 'dcache.private')).sort(), ['.gitignore', 'password']);
  writeFileSync(join(dataDir, 'dcache.private', 'password'), '');
  const replacement = await claimPassword(dataDir, generatePassword());
  assert.equal(await claimPassword(dataDir, generatePassword()), replacement);
});

test('processes with different kinds of passwords cannot share a directory, and the host keeps its own', async (t) => {
  const kinds = [{}, { requirePassword: false }, { secret: 'a-secret-of-this-test' }];
  for (const hostKind of kinds) {
    const dataDir = temporaryDirectory('dcache-password-');
    const host = await start(t, { dataDir, ...hostKind });
    for (const kind of kinds.filter((kind) => kind !== hostKind))
      await assert.rejects(start(t, { dataDir, ...kind }), /with a different secret or requirePassword; stop it/);
    assert.deepEqual(await send(host.port, 'PING'), [host.password ? noAuth : '+PONG']);
  }
});

test('no other node can join a node without listen', {
  skip: process.platform !== 'linux' && 'it reads /proc',
}, async (t) => {
  const udpPorts = (): number[] =>
    Array.from(readFileSync('/proc/net/udp', 'utf8').matchAll(/^ *\d+: 0100007F:(\w{4}) .* (\d+) \d+ \w+ \d+ *$/gm))
      .filter(([, , inode]) => ownSockets().includes(`socket:[${inode}]`))
      .map(([, port]) => Number.parseInt(port!, 16));
  const before = udpPorts();
  const redis = await start(t, { requirePassword: false });
  const [gossipPort] = udpPorts().filter((port) => !before.includes(port));
  const failures: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void failures.push(message) };
  const stranger = new Server(
    { id: 'stranger', addr: '127.0.0.1:0', rpcPort: 0, resp: true, join: [`127.0.0.1:${gossipPort}`] },
    { logger },
  );
  t.after(() => stranger.stop());
  await stranger.start();
  await until(
    'the stranger has joined or failed',
    () => stranger.isReady || /cannot reach any peer/.test(failures.join()),
  );
  assert.deepEqual([stranger.isReady, (await redis.status()).servers!.length], [false, 1]);
});

/** The targets of this process's file descriptors. */
function ownSockets(): string[] {
  return readdirSync('/proc/self/fd').flatMap((name) => {
    try {
      return readlinkSync(`/proc/self/fd/${name}`);
    } catch {
      return [];
    }
  });
}
