// One of several processes on a machine. Both node:cluster (cluster.mjs) and PM2 (ecosystem.config.cjs) can start it.
import { createServer } from 'node:http';
import { createCache } from 'dcache/bcache';

const { PORT = '3000', CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345-12376' } = process.env;

// Each process uses the first free port of the range, and finds its peers on the other ports.
const cache = await createCache({ cluster: CACHE_CLUSTER, listen: CACHE_LISTEN, maxBytes: '64mb' });

const server = createServer(async (request, response) => {
  const page = await cache.getOrSet(request.url, () => `made by ${process.pid}`, { ttl: '1h' });
  response.end(`${page}, served by ${process.pid}`);
});
server.listen(Number(PORT));

// node:cluster sends SIGTERM, PM2 sends SIGINT.
for (const signal of ['SIGTERM', 'SIGINT'])
  process.once(signal, () => {
    server.close(() => cache.close().then(() => process.exit()));
    // Otherwise a proxy could go on to send requests on its open connections.
    setInterval(() => server.closeIdleConnections(), 100).unref();
  });
