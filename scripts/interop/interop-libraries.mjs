// Runs each example of examples/bcache/libraries with its real library, on three processes and PostgreSQL.
// It needs root and Debian's postgresql. Arguments select examples by name.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, cpSync, globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { eventually, freePort } from '#testing';
import { installPacked, isInstallOnly, run } from './packed.mjs';

const packages = [
  ...['pg@8', 'drizzle-orm@0.45', 'prisma@7', '@prisma/client@7', '@prisma/adapter-pg@7', 'better-auth@1', 'hono@5'],
  ...['graphql@17', 'graphql-yoga@6', '@graphql-yoga/plugin-response-cache@4', 'nitropack@2'],
];
const folder = installPacked('libraries', { 'package.json': '{ "private": true, "type": "module" }' }, packages);
if (isInstallOnly) process.exit();
const examples = join(folder, 'libraries');
cpSync(join(import.meta.dirname, '../../examples/bcache/libraries'), examples, { recursive: true });
cpSync(join(import.meta.dirname, 'library-server.mjs'), join(examples, 'server.mjs'));

const children = new Set();
const authSecret = randomBytes(32).toString('base64');
const url = await startPostgres();
const db = new pg.Client(url);
await db.connect();
// A read of the view is counted, and takes a moment after it has taken its snapshot, so that writes overtake it.
await db.query(`
  create sequence queries;
  create table stored as select id, '0' as name, 9.95 as price from generate_series(1, 1100) id;
  create function delay() returns boolean stable language plpgsql as
    'begin perform nextval(''queries''), pg_sleep(random() / 50); return true; end';
  create view products as select * from stored where (select delay())`);
const queryCount = async () => Number((await db.query(`select nextval('queries')`)).rows[0].nextval);

const checks = {
  drizzle: (servers) => checkOrm(servers),
  async prisma(servers) {
    await checkOrm(servers);
    for (const call of servers) assert.equal(await call('double', 1), '19.9');
  },
  async hono(servers) {
    await checkOrm(servers);
    assert.deepEqual(await repeat(servers, 6, 'status', 0), Array(6).fill(404));
  },
  async yoga(servers) {
    await checkReads(servers);
    await servers[0]('read');
    await servers[1]('rename', 1100, 'last');
    assert.equal((await servers[0]('read')).find(({ id }) => id === 1100).name, 'last');
    assert.equal(await queriesOf(() => servers[0]('read')), 0, 'a response with 1,100 entities is cached');
  },
  nitro: checkReads,
  async 'better-auth'(servers) {
    await servers[0]('migrate');
    const body = JSON.stringify({ name: 'Ada', email: 'ada@example.com', password: 'a long password' });
    const headers = { 'content-type': 'application/json', origin: 'http://localhost', 'x-forwarded-for': '10.0.0.1' };
    const { cookie } = await servers[0]('request', 'sign-up/email', { method: 'POST', headers, body });
    const signedIn = { headers: { ...headers, cookie: cookie.split(';')[0] } };
    assert.match((await servers[1]('request', 'get-session', signedIn)).body, /ada@example.com/);
    await servers[2]('request', 'sign-out', { ...signedIn, method: 'POST', body: '{}' });
    assert.equal((await servers[1]('request', 'get-session', signedIn)).body, 'null');
    const attempts = await repeat(servers, 12, 'request', 'sign-in/email', { method: 'POST', headers, body });
    assert.equal(attempts.filter(({ status }) => status !== 429).length, 3);
    for (let round = 0; round < 50; round++) {
      await servers[0]('storage', 'set', 'token', 'secret', 60);
      assert.deepEqual((await repeat(servers, 3, 'storage', 'getAndDelete', 'token')).filter(Boolean), ['secret']);
    }
  },
};
const chosen = process.argv.filter((argument) => Object.hasOwn(checks, argument));
for (const name of chosen.length > 0 ? chosen : Object.keys(checks)) {
  await db.query(`update stored set name = '0'`);
  await checks[name](await startServers(name));
  for (const child of children) child.kill('SIGKILL');
  children.clear();
  console.log(`pass  ${name}`);
}
await db.end();

/** Makes calls at the same time, spread over the servers. */
function repeat(servers, count, ...call) {
  return Promise.all(Array.from({ length: count }, (_, index) => servers[index % servers.length](...call)));
}

async function queriesOf(action) {
  const before = await queryCount();
  await action();
  return (await queryCount()) - before - 1;
}

async function checkOrm(servers) {
  assert.equal(await queriesOf(() => repeat(servers, 60, 'read', 2)), 1, 'one query for 60 cold requests');
  await checkReads(servers, (round) => servers[round % 3]('rollBack', 1));
}

/** While readers never pause, no read may return a row from before a finished write. Afterwards, the row is cached. */
async function checkReads(servers, afterWrite) {
  const writes = 100;
  let written = 0;
  const read = async (call) => {
    const atLeast = written;
    const [{ name }] = await call('read', 1);
    assert.ok(Number(name) >= atLeast, `got the row "${name}" after write ${atLeast}`);
  };
  const readers = servers.map(async (call) => {
    while (written < writes) await read(call);
  });
  const write = async () => {
    for (let round = 1; round <= writes; round++) {
      await servers[round % 3]('rename', 1, `${round}`);
      written = round;
      if (round % 4 === 0) await afterWrite?.(round);
    }
  };
  await Promise.all([write(), ...readers]);
  await eventually('the row is cached', async () => (await queriesOf(() => Promise.all(servers.map(read)))) === 0);
}

/** Returns a function for each server, which runs one of the calls of library-server.mjs. */
async function startServers(name) {
  const bin = (program) => join(folder, 'node_modules/.bin', program);
  // Otherwise, Prisma checks for updates, and downloads a schema engine that `generate` does not use.
  const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false' };
  if (name === 'prisma') run(bin('prisma'), ['generate'], examples, offline);
  if (name === 'nitro') run(bin('nitro'), ['build'], join(examples, 'nitro'));
  const addresses = await Array.fromAsync({ length: 3 }, async () => `127.0.0.1:${await freePort()}`);
  const servers = addresses.map(async (address) => {
    const port = await freePort();
    const settings = {
      PORT: port,
      HOST: '127.0.0.1',
      DATABASE_URL: url,
      CACHE_LISTEN: address,
      CACHE_PEERS: `${addresses}`,
    };
    const env = { ...process.env, ...settings, BETTER_AUTH_URL: 'http://localhost', BETTER_AUTH_SECRET: authSecret };
    const args = name === 'nitro' ? ['nitro/.output/server/index.mjs'] : ['server.mjs', name];
    const child = spawn(process.execPath, args, { cwd: examples, env, stdio: ['ignore', 'pipe', 'inherit'] });
    children.add(child);
    const [first] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
    assert.match(String(first), /Listening/);
    const send = async (method, path, data) => {
      const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(data) };
      return JSON.parse((await (await fetch(`http://127.0.0.1:${port}${path}`, init)).text()) || 'null');
    };
    if (name !== 'nitro') return (...call) => send('POST', '/', call);
    return (call, id, text) =>
      call === 'read' ? send('GET', `/products/${id}`) : send('PUT', `/products/${id}`, { name: text });
  });
  return Promise.all(servers);
}

async function startPostgres() {
  const [bin] = globSync('/usr/lib/postgresql/*/bin');
  assert.ok(bin, "install Debian's postgresql");
  const directory = mkdtempSync(join(tmpdir(), 'postgres-'));
  chmodSync(directory, 0o777);
  // PostgreSQL does not run as root.
  const control = (...args) =>
    execFileSync(
      'setpriv',
      ['--reuid=nobody', '--regid=nogroup', '--clear-groups', join(bin, 'pg_ctl'), '-D', 'data', ...args],
      { cwd: directory, stdio: 'ignore' },
    );
  const port = await freePort();
  control('init', '-o', '--username=shop --auth=trust --no-sync');
  control('start', '-o', `-F -h 127.0.0.1 -p ${port} -k ${directory}`);
  process.once('exit', () => {
    for (const child of children) child.kill('SIGKILL');
    control('stop', '-m', 'immediate');
    rmSync(directory, { recursive: true });
  });
  return `postgres://shop@127.0.0.1:${port}/postgres`;
}
