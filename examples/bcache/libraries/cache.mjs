// The options that all examples in this folder share. A real application creates one cache for all its libraries.
const { CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;
export const cacheOptions = {
  cluster: CACHE_CLUSTER,
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
  maxBytes: '256mb',
};
