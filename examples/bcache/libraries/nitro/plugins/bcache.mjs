// Lets all processes share Nitro's cached functions, handlers and pages. In Nuxt, it belongs in server/plugins.
import { createCache } from 'dcache/bcache';
import { bcacheDriver } from 'dcache/bcache/unstorage';
import { defineNitroPlugin, useRuntimeConfig, useStorage } from 'nitropack/runtime';

const { CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;
const network = {
  cluster: CACHE_CLUSTER,
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
};

// Plugins also run during the build and in the development server, which must not join the running site.
const isLocal = import.meta.prerender || import.meta.dev;
// A page refers to the scripts of its build, so no other build may serve it.
const build = isLocal ? 'local' : useRuntimeConfig().app.buildId;
if (!build) throw new Error('set runtimeConfig.app.buildId to a value that changes with each build');

const cache = await createCache({ maxBytes: '256mb', ...(!isLocal && network) });
// Nitro sets no TTL with `swr`. This one removes the entries of retired builds.
const entries = cache.namespace('nitro', { ttl: '7d' });

export default defineNitroPlugin(async (nitro) => {
  nitro.hooks.hook('close', () => cache.close());
  // The development server has its own mount.
  await useStorage().unmount('cache');
  useStorage().mount('cache', bcacheDriver(entries, { fills: true, build }));
});

/** Removes the page of a route rule from all builds, with any query string, and with Nuxt's payload for it. */
export async function purgePage(path) {
  for (const file of [path, `${path}/_payload.json`]) {
    // Nitro's key has the first 16 letters and digits of the path, and then a hash of the URL.
    const name = decodeURI(file).replace(/\W/g, '').slice(0, 16) || 'index';
    entries.deletePrefix(`nitro:routes:_:${name}.`);
  }
  await cache.flush({ peers: true });
}
