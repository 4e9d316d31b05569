// A Fastify server that shares its cache with all others. Start it on each machine:
//
//   PORT=3000 CACHE_LISTEN=10.0.0.1:12345 CACHE_PEERS=10.0.0.2:12345 node server.mjs
import rateLimit from '@fastify/rate-limit';
import { fastifyBcache } from 'dcache/bcache/fastify';
import { fastifyRateLimitStore, rateLimitHeaders } from 'dcache/bcache/rate-limit';
import fastify from 'fastify';

const { PORT = '3000', CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;
// The address of the proxy in front of the server. Without it all clients have this address.
const server = fastify({ trustProxy: '127.0.0.1' });

await server.register(fastifyBcache, {
  cluster: CACHE_CLUSTER,
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
  maxBytes: '256mb',
});
const store = fastifyRateLimitStore(server.cache, 'api');
await server.register(rateLimit, { store, max: 100, timeWindow: '1 minute' });
server.addHook('onSend', rateLimitHeaders);

// The results of a function, for each of its arguments.
const findReport = server.cache.wrap(
  async function report(year) {
    return { year, made: new Date().toISOString() };
  },
  { ttl: '1h', tags: ['reports'] },
);

server.get('/reports/:year', (request) => findReport(request.params.year));

server.delete('/reports', (_request, reply) => {
  server.cache.invalidateTags('reports'); // on all servers
  reply.code(204).send();
});

await server.listen({ port: Number(PORT), host: '0.0.0.0' });
console.log(`listening on port ${server.server.address().port}`);

// Ends the open requests. The plugin then closes the cache.
process.once('SIGTERM', () => {
  server.close();
  // Otherwise the connection of an open request stays open for 72 seconds after it.
  setInterval(() => server.server.closeIdleConnections(), 100).unref();
});
