// The cache of an application whose development server reloads modules, as Vite does.
import { createCache } from 'dcache/bcache';

const { CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;

// A reload runs this module again, while the earlier cache still listens on the address. `globalThis` outlives the
// module, so all its versions share one cache. It holds the promise, because a reload can come during the start.
globalThis.appCache ??= createCache({
  cluster: CACHE_CLUSTER,
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
}).catch((error) => {
  // The next reload tries again.
  globalThis.appCache = undefined;
  throw error;
});

export const cache = await globalThis.appCache;
