// Lets all processes share the results of Nitro's cached functions and handlers. In Nuxt, it belongs in server/plugins.
import { createCache } from 'dcache/bcache';
import { bcacheDriver } from 'dcache/bcache/unstorage';
import { defineNitroPlugin, useStorage } from 'nitropack/runtime';
import { cacheOptions } from '../../cache.mjs';

const cache = await createCache(cacheOptions);

export default defineNitroPlugin(async (nitro) => {
  nitro.hooks.hook('close', () => cache.close());
  // The development server has its own mount.
  await useStorage().unmount('cache');
  useStorage().mount('cache', bcacheDriver(cache.namespace('nitro'), { fills: true }));
});
