// Runs the recipe for Nuxt with real Nuxt: two builds, a rolling deployment, a route rule and the development server.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { installPacked, isInstallOnly, run, writeFiles } from './packed.mjs';

const plugin = readFileSync(join(import.meta.dirname, '../../examples/bcache/libraries/nitro/plugins/bcache.mjs'));
const pageOf = (release) => `<script setup>
const { data } = await useAsyncData(async () => crypto.randomUUID());
</script>
<template><p>${release} {{ data }}</p></template>`;
const files = {
  'package.json': '{ "private": true, "type": "module" }',
  'nuxt.config.mjs': `export default {
    compatibilityDate: '2026-12-01',
    devtools: { enabled: false },
    nitro: { esbuild: { options: { target: 'esnext' } } },
    routeRules: { '/': { swr: 3600 }, '/products/**': { swr: 3600 }, '/about': { prerender: true } },
  };`,
  'server/plugins/bcache.mjs': plugin,
  'server/api/purge.post.mjs': `import { defineEventHandler, getQuery } from 'h3';
    import { purgePage } from '../plugins/bcache.mjs';
    export default defineEventHandler((event) => purgePage(getQuery(event).path));`,
  'app/pages/[...path].vue': pageOf('first'),
};
const folder = installPacked('nuxt', files, ['nuxt@4']);
if (isInstallOnly) process.exit();

const nuxt = join(folder, 'node_modules/.bin/nuxt');
const addresses = await Array.fromAsync({ length: 3 }, async () => `127.0.0.1:${await freePort()}`);
const envOf = (index) => ({
  CACHE_LISTEN: addresses[index],
  CACHE_PEERS: `${addresses}`,
  NUXT_TELEMETRY_DISABLED: '1',
});
const children = [];
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});
const product = '/products/1?color=red';
const payload = '/products/1/_payload.json';

build('first');
const [one, two] = await Promise.all([0, 1].map((index) => serve(index, ['first/server/index.mjs'])));
for (const path of ['/', product, '/other']) await one.get(path);
await eventually('both servers share a page', async () => (await one.get(product)) === (await two.get(product)));
console.log('pass  servers of one build share a page');

// The build has the settings of a running server, whose port it must leave alone.
build('second');
const next = await serve(2, ['second/server/index.mjs']);
for (const [server, release] of [
  [next, 'second'],
  [one, 'first'],
])
  for (const path of ['/', product, '/about']) {
    const html = await server.get(path);
    assert.match(html, new RegExp(`<p>${release} `));
    await server.get(/<script type="module" src="(.+?)"/.exec(html)[1]);
  }
console.log('pass  each build serves its own pages, and has their scripts');

for (const [purger, path, purged, kept] of [
  [one, '/products/1', [product, payload], '/'],
  [next, '/', ['/'], product],
]) {
  const read = () => Promise.all([two, next].flatMap((server) => [kept, ...purged].map(server.get)));
  await read();
  const before = await read();
  await purger.purge(path);
  const hasChanged = (await read()).map((text, i) => text !== before[i]);
  assert.deepEqual(
    hasChanged,
    [two, next].flatMap(() => [false, ...purged.map(() => true)]),
  );
}
console.log('pass  a purge reaches both builds');

const page = await next.get('/');
await one.stop();
const replacement = await serve(0, ['second/server/index.mjs']);
await two.stop();
await next.stop();
assert.equal(await replacement.get('/'), page);
console.log('pass  the new build keeps its pages through the deployment');

const development = await serve(0, [nuxt, 'dev', '--no-fork']);
await development.purge('/');
writeFiles(folder, { 'server/api/added.mjs': "export default () => 'reloaded';" });
await eventually('the server has reloaded', async () => (await development.get('/api/added')) === 'reloaded');
rmSync(join(folder, 'server/api/added.mjs'));
assert.equal(await replacement.get('/'), page);
console.log('pass  the development server reloads, and leaves the running site alone');
process.exit();

function build(release) {
  writeFiles(folder, { 'app/pages/[...path].vue': pageOf(release) });
  run(nuxt, ['build'], folder, envOf(0));
  rmSync(join(folder, release), { recursive: true, force: true });
  renameSync(join(folder, '.output'), join(folder, release));
}

async function serve(index, args) {
  const port = await freePort();
  const env = { ...process.env, ...envOf(index), HOST: '127.0.0.1', PORT: port };
  const child = spawn(process.execPath, args, { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] });
  children.push(child);
  const ended = new Promise((resolve) => child.once('exit', resolve));
  const request = async (path, method) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method });
    assert.ok(response.ok, `${path} returns ${response.status}`);
    return response.text();
  };
  await eventually('the server responds', () => request('/about'));
  return {
    get: (path) => request(path),
    purge: (path) => request(`/api/purge?path=${path}`, 'POST'),
    stop: () => child.kill('SIGTERM') && ended,
  };
}
