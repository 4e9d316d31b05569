// Runs the recipes of docs/recipes.md as their readers do: with the installed package, in a temporary folder. The
// recipe for Next.js runs in interop-next.mjs, because Next.js is large. Exits 1 if a recipe fails.
// `--quick` runs only those that need no other framework than Express. Other arguments select recipes by name.
import { execFile, spawn } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import { eventually, freePort } from '#testing';
import { installPacked, isInstallOnly, run } from './packed.mjs';
import { underRequests } from './under-requests.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
const isQuick = process.argv.includes('--quick');
const packages = [
  ...[
    'express@5',
    'express-rate-limit@8',
    'fastify@5',
    '@fastify/rate-limit@11',
    'pm2@6',
    'jest@30',
    'vitest@4',
    'vite@8.4.6',
    'mocha@11',
    'ioredis@6',
  ],
  ...[
    '@nestjs/common@11',
    '@nestjs/core@11',
    '@nestjs/platform-express@11',
    // Its cache-manager uses an option that Keyv 6 has removed.
    '@nestjs/cache-manager@3',
    'cache-manager@7',
    'keyv@5',
    'reflect-metadata',
    'rxjs@7',
    '@types/node@26',
  ],
];
const folder = installPacked(
  'recipes',
  { 'package.json': '{ "private": true }' },
  isQuick ? packages.filter((name) => name.startsWith('express')) : packages,
);
if (isInstallOnly) process.exit();
const examples = join(folder, 'examples', 'bcache');
cpSync(join(root, 'examples'), join(examples, '..'), { recursive: true });

const children = new Set();
/** Sends one request after the other on its connection. */
const busyProxy = { begin: 'GET / HTTP/1.1\r\nHost: a\r\n', rest: '\r\n', isBusy: true };
const recipes = {
  express,
  cluster,
  kubernetes,
  ...(!isQuick && { fastify, nestjs, pm2, redis, jest, vite, vitest, redisTests }),
};
const chosen = process.argv.filter((argument) => Object.hasOwn(recipes, argument));
let failed = 0;
for (const [name, recipe] of Object.entries(recipes)) {
  if (chosen.length > 0 && !chosen.includes(name)) continue;
  try {
    await recipe();
    console.log(`pass  ${name}`);
  } catch (error) {
    failed++;
    console.log(`FAIL  ${name}: ${error.stack}`);
  }
  for (const child of children) child.kill('SIGKILL');
  children.clear();
}
process.exit(failed > 0 ? 1 : 0);

async function express() {
  const [one, two] = await pair('express/server.mjs');
  await shows(two, '/products/1', /Teapot/);
  await expect((await one.ask('/products/2')).status === 404, 'a missing product is 404');
  const body = JSON.stringify({ name: 'Cup' });
  const headers = { 'content-type': 'application/json' };
  // Each process has a database of its own here. The cache of the other one must not keep the old value.
  for (const server of [one, two]) await server.ask('/products/1', { method: 'PUT', headers, body });
  await shows(one, '/products/1', /Cup/);
  await shows(two, '/products/1', /Cup/);
  for (const server of [one, two]) await server.ask('/products/1/views', { method: 'POST' });
  await eventually('views of both are counted', async () => {
    const { views } = await (await one.ask('/products/1/views', { method: 'POST' })).json();
    return views >= 3;
  });
  const limit = (await two.ask('/products/1')).headers.get('ratelimit');
  expect(/^"100-in-1min"; r=\d+; t=\d+$/.test(limit), `the limit is ${limit}`);
  edit('express/server.mjs', 'limit: 100', 'limit: 200');
  edit('express/database.mjs', 'Teapot', 'Cup');
  const [next] = await deploy([one, two], '/products/1');
  expect((await (await next.ask('/products/1/views', { method: 'POST' })).json()).views > 3, 'the views are kept');
  expect((await next.ask('/products/1')).headers.get('ratelimit').includes('200-in'), 'the new version runs');
}

async function fastify() {
  const [one, two] = await pair('fastify/server.mjs');
  const report = await (await one.ask('/reports/2025')).text();
  await eventually(
    'the other server has the report',
    async () => (await (await two.ask('/reports/2025')).text()) === report,
  );
  await two.ask('/reports', { method: 'DELETE' });
  await eventually('it is made again', async () => (await (await one.ask('/reports/2025')).text()) !== report);
  // Fastify refuses requests that begin after SIGTERM, so only the body of this one comes later.
  const begin = 'DELETE /reports HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n';
  const open = { begin, rest: '{}', isBusy: false };
  edit('fastify/server.mjs', 'await server.listen', "server.get('/version', () => 'second');\n$&");
  const keepsReports = { ...open, begin: begin.replace('/reports', '/none') };
  const [next] = await deploy([one, two], '/reports/2025', keepsReports);
  await shows(next, '/version', /second/);
  await next.end(open);
}

async function nestjs() {
  run(join(root, 'node_modules/.bin/tsc'), ['-p', join(examples, 'nestjs')], folder);
  const [one, two] = await pair('nestjs/dist/main.js');
  const user = await (await one.ask('/users/7')).text();
  expect(/"id":"7"/.test(user), `the user is ${user}`);
  await eventually('the other server has the user', async () => (await (await two.ask('/users/7')).text()) === user);
  edit('nestjs/dist/main.js', 'loaded by', 'read by');
  await shows((await deploy([one, two], '/users/7'))[0], '/users/8', /read by/);
  run('npx', ['vitest', 'run', '--root', join(examples, 'nestjs')], folder);
}

async function redis() {
  const { startRedis } = await import(join(root, 'src/server/node/solo/testing.ts'));
  const server = await startRedis();
  const servers = await Promise.all([0, 1].map(() => serve('redis/server.mjs', { PORT: 0, REDIS_URL: server.url })));
  edit('redis/server.mjs', 'made by', 'built by');
  await shows((await deploy(servers, '/page'))[0], '/new', /built by/);
}

async function cluster() {
  const site = await workerSite();
  const primary = start('cluster/cluster.mjs', { ...site.env, INSTANCES: 2 });
  const old = await site.workers(2);
  site.change('second');
  await underRequests(site.request, async (drain) => {
    for (const [index, pid] of old.entries()) {
      await drain();
      process.kill(pid, 'SIGTERM');
      await site.workers(index + 1, 'second');
    }
  });
  await end(primary);
}

async function pm2() {
  const site = await workerSite();
  const env = {
    ...process.env,
    ...site.env,
    PM2_HOME: join(folder, 'pm2'),
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
  };
  const bin = join(folder, 'node_modules/pm2/bin/pm2');
  const command = (...args) => promisify(execFile)(process.execPath, [bin, ...args], { cwd: examples, env });
  try {
    await command('start', 'cluster/ecosystem.config.cjs');
    await site.workers(4);
    site.change('reloaded');
    await underRequests(site.request, async () => {
      await command('reload', 'server');
      await site.workers(4, 'reloaded');
      await command('scale', 'server', '6');
      await site.workers(6, 'reloaded');
      await command('scale', 'server', '2');
    });
    const [pid] = await site.workers(2);
    site.change('restarted');
    process.kill(pid, 'SIGKILL');
    await site.workers(1, 'restarted');
  } finally {
    await command('kill');
  }
}

/** Observes the workers of the cluster recipe. All of them must serve the page that the first one made. */
async function workerSite() {
  const first = await freePort({ count: 8 });
  const env = { PORT: await freePort(), CACHE_LISTEN: `127.0.0.1:${first}-${first + 7}` };
  const makers = new Set();
  const request = async () => {
    // Each connection can reach another process.
    const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(10_000) };
    const response = await fetch(`http://127.0.0.1:${env.PORT}/page`, options);
    const [, maker, version, pid] = /made by (\d+), (\w+) by (\d+)/.exec(await response.text());
    makers.add(maker);
    return { version, pid: Number(pid) };
  };
  const workers = async (count, wanted) => {
    const pids = new Set();
    await eventually(`${count} workers serve`, async () => {
      const { version, pid } = await request();
      if (version === (wanted ?? version)) pids.add(pid);
      return pids.size === count;
    });
    expect(makers.size === 1, `the page was made once, not by ${[...makers]}`);
    return [...pids];
  };
  return { env, request, workers, change: (version) => edit('cluster/server.mjs', /\}, \w+ by/, `}, ${version} by`) };
}

/** The manifest on this machine: a pod is a process with an address of its own. */
async function kubernetes() {
  const text = readFileSync(join(root, 'deploy/kubernetes/application.yaml'), 'utf8');
  const documents = parseAllDocuments(text).map((document) => document.toJS());
  const { spec } = documents.find(({ kind }) => kind === 'Deployment');
  const [container] = spec.template.spec.containers;
  const setting = (name) => container.env.find((one) => one.name === name).value;
  const [service, port] = setting('CACHE_PEERS').split(':');
  const headless = documents.find(({ kind, metadata }) => kind === 'Service' && metadata.name === service);
  expect(headless.spec.clusterIP === 'None' && headless.spec.publishNotReadyAddresses, 'the service is headless');
  expect(headless.spec.selector.app === spec.template.metadata.labels.app, 'the service selects the pods');
  const addresses = Array.from({ length: spec.replicas }, (_, i) => `127.77.0.${i + 1}`);
  const [, file] = container.command;
  const pods = addresses.map((address, i) => {
    const own = { POD_NAME: `shop-${i}`, POD_IP: address, CACHE_KEY: Buffer.alloc(32, 7).toString('base64') };
    // The name of the service resolves to all pods.
    const env = { ...own, PORT: 0, CACHE_PEERS: addresses.map((peer) => `${peer}:${port}`).join() };
    return serve(join('kubernetes', file), env);
  });
  const servers = await Promise.all(pods);
  const { path } = container.readinessProbe.httpGet;
  for (const server of servers)
    await eventually('the pod is ready', async () => (await server.ask(path)).status === 200);
  const page = await (await servers[0].ask('/page')).text();
  for (const server of servers) await shows(server, '/page', new RegExp(`^${page}$`));
  edit(join('kubernetes', file), 'made by', 'built by');
  await shows((await deploy(servers, '/page'))[0], '/new', /built by/);
}

async function jest() {
  run('npx', ['jest', '--rootDir', join(examples, 'jest')], folder);
}

async function vite() {
  const [one, two] = await pair('vite/server.mjs');
  for (const server of [one, two]) await shows(server, '/', /^Hello, visitor \d+$/);
  edit('vite/page.mjs', 'Hello', 'Welcome');
  edit('vite/cache.mjs', /$/, "cache.increment('visits', 1000);\n");
  await shows(one, '/', /^Welcome, visitor \d{4}$/);
  // The increment of the other server arrives as well.
  await shows(two, '/', /^Welcome, visitor [2-9]\d{3}$/);
  // Vite's watcher ignores a change within 50 ms of the previous change to the same file.
  await setTimeout(200);
  // Without the recipe, the error leads to it.
  edit('vite/cache.mjs', '??=', '=');
  await shows(one, '/', /see "Vite and other development servers" in docs\/recipes.md/);
}

async function vitest() {
  run('npx', ['vitest', 'run', '--root', join(examples, 'vitest')], folder);
}

/** The examples of docs/testing-with-redis.md. */
async function redisTests() {
  const tests = join(examples, '..', 'redis-tests');
  run('node', ['--test', join(tests, 'node.test.mjs')], folder);
  run('npx', ['vitest', 'run', '--root', tests], folder);
  run('npx', ['jest', '--rootDir', tests, '--testMatch', '**/jest.test.cjs'], folder);
  run('npx', ['mocha', join(tests, 'mocha.test.mjs')], folder);
  run('/usr/bin/python3', [join(tests, 'test_counter.py')], folder);
}

function edit(file, from, to) {
  const path = join(examples, file);
  writeFileSync(path, readFileSync(path, 'utf8').replace(from, to));
}

/** Replaces the servers one at a time, and returns the new servers. The cached response for `path` must never change. */
async function deploy(old, path, openRequest) {
  const serving = [...old];
  const cached = await (await old[0].ask(path)).text();
  const request = async (count) => {
    // Many clients, so that none reaches its rate limit.
    const headers = { 'x-forwarded-for': `10.0.0.${count % 250}` };
    const text = await (await serving[count % serving.length].ask(path, { headers })).text();
    expect(text === cached, `${text} is ${cached}`);
  };
  await underRequests(request, async (drain) => {
    for (const server of old) {
      serving.shift();
      await drain();
      await server.end(openRequest);
      serving.push(await server.restart());
    }
  });
  for (const index of serving.keys()) await request(index);
  return serving;
}

/** Two servers that find each other. */
async function pair(file) {
  const addresses = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  return Promise.all(
    addresses.map((address, i) => serve(file, { PORT: 0, CACHE_LISTEN: address, CACHE_PEERS: addresses[1 - i] })),
  );
}

/** Starts a server, and waits until it listens. */
async function serve(file, env) {
  const child = start(file, env);
  const port = await new Promise((resolve, reject) => {
    let text = '';
    child.stdout.on('data', (chunk) => {
      text += chunk;
      const [, found] = /listening on port (\d+)/.exec(text) ?? [];
      if (found !== undefined) resolve(found);
    });
    child.once('exit', (code) => reject(new Error(`${file} ended with ${code}: ${text}`)));
  });
  return {
    ask: (path, options) => fetch(`http://127.0.0.1:${port}${path}`, options),
    restart: () => serve(file, env),
    end: (request) => endInUse(child, port, request),
  };
}

function start(file, env, args = []) {
  const child = spawn(process.execPath, [resolve(examples, file), ...args], {
    cwd: examples,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.add(child);
  return child;
}

/** Ends a server while a proxy uses it. The open request gets its answer, and the server does not wait for the proxy. */
async function endInUse(child, port, { begin, rest, isBusy } = busyProxy) {
  const proxy = connect(port, '127.0.0.1');
  let answers = 0;
  proxy.on('error', () => {}); // The server closes the connection.
  proxy.on('data', () => {
    answers++;
    if (isBusy) proxy.write(begin + rest);
  });
  proxy.write(begin);
  await setTimeout(300);
  const ended = end(child);
  await setTimeout(300);
  proxy.write(rest);
  const isInTime = await Promise.race([ended.then(() => true), setTimeout(4_000, false)]);
  expect(answers > 0, 'the open request has an answer');
  expect(isInTime, 'the server ends within 4 seconds');
}

/** Ends a process as its manager does. It must not have to be killed. */
async function end(child) {
  const ended = new Promise((resolve) => child.once('exit', resolve));
  child.kill('SIGTERM');
  await ended;
  children.delete(child);
}

async function shows(server, path, pattern) {
  await eventually(`${path} shows ${pattern}`, async () => pattern.test(await (await server.ask(path)).text()));
}

function expect(isRight, what) {
  if (!isRight) throw new Error(`not so: ${what}`);
}
