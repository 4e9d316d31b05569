// One of several processes on a machine. Both node:cluster (cluster.mjs) and PM2 (ecosystem.config.cjs) start it, and
// give each process a number in NODE_APP_INSTANCE.
import { createServer } from 'node:http';
import { createCache } from 'dcache/bcache';

const { PORT = '3000', CACHE_PORT = '12345', INSTANCES = '4', NODE_APP_INSTANCE = '0' } = process.env;
const addresses = Array.from({ length: Number(INSTANCES) }, (_, i) => `127.0.0.1:${Number(CACHE_PORT) + i}`);

const options = { peers: addresses, maxBytes: '64mb' };
const cache = await createCache({ ...options, listen: addresses[Number(NODE_APP_INSTANCE)] }).catch((error) => {
  // During `pm2 reload`, the old process still uses the address. Any free port works, because the nodes announce it to
  // each other.
  if (error.code === 'address-in-use') return createCache({ ...options, listen: '127.0.0.1:0' });
  throw error;
});

const server = createServer(async (request, response) => {
  const page = await cache.getOrSet(request.url, () => `made by ${process.pid}`, { ttl: '1m' });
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
