// A server of which Kubernetes runs several pods: deploy/kubernetes/application.yaml.
import { createServer } from 'node:http';
import { createCache } from 'dcache/bcache';

const { PORT = '3000', CACHE_CLUSTER = 'shop', POD_IP, POD_NAME, CACHE_PEERS, CACHE_KEY } = process.env;
const host = POD_IP.includes(':') ? `[${POD_IP}]` : POD_IP; // IPv6
const cache = await createCache({
  cluster: CACHE_CLUSTER,
  peerId: POD_NAME,
  listen: `${host}:12345`,
  streamPort: 12346,
  peers: CACHE_PEERS.split(','), // the headless service, whose name leads to all pods
  keyring: [CACHE_KEY], // nodes without the key are refused
  maxBytes: '256mb',
});
cache.on('error', (error) => console.error(error.message));

let isReady = false;
cache.ready().then(() => {
  isReady = true;
});

const server = createServer(async (request, response) => {
  // A new pod gets requests when it has the data of the others.
  if (request.url === '/ready') response.writeHead(isReady ? 200 : 503).end();
  else response.end(await cache.getOrSet(request.url, () => `made by ${POD_NAME}`, { ttl: '1h' }));
});
server.listen(Number(PORT), () => console.log(`listening on port ${server.address().port}`));

process.once('SIGTERM', () => {
  server.close(() => cache.close());
  // Otherwise a proxy could go on to send requests on its open connections.
  setInterval(() => server.closeIdleConnections(), 100).unref();
});
