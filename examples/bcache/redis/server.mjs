// A server for platforms whose instances cannot connect to each other. The caches replicate through Redis.
import { createServer } from 'node:http';
import { createCache } from 'dcache/bcache';
import { redisBus } from 'dcache/bcache/redis';
import { Redis } from 'ioredis';

const { PORT = '3000', CACHE_CLUSTER = 'shop', REDIS_URL } = process.env;
// The bus opens its own connections with this client's settings.
const redis = new Redis(REDIS_URL, { lazyConnect: true });
const cache = await createCache({ cluster: CACHE_CLUSTER, bus: redisBus(redis), maxBytes: '64mb' });
cache.on('error', (error) => console.error(error.message));

const server = createServer(async (request, response) => {
  response.end(await cache.getOrSet(request.url, () => `made by ${process.pid}`, { ttl: '1h' }));
});
server.listen(Number(PORT), () => console.log(`listening on port ${server.address().port}`));

process.once('SIGTERM', () => {
  server.close(() => cache.close());
  // Otherwise, a proxy could keep sending requests on its open connections.
  setInterval(() => server.closeIdleConnections(), 100).unref();
});
