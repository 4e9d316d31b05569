// Both handlers use these options, and therefore one cache. `next build` does not listen.
const { CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;

module.exports = {
  listen: CACHE_LISTEN,
  peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
  maxBytes: '256mb',
};
