// Both handlers use these options, and therefore one cache. `next build` does not listen.
// Each server on a machine uses the first free port of the range.
const { CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345-12360', CACHE_PEERS = '' } = process.env;

module.exports = {
  cluster: CACHE_CLUSTER,
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
  maxBytes: '256mb',
};
