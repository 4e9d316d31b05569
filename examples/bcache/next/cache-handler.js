const { nextCacheHandler } = require('dcache/bcache/next');

module.exports = nextCacheHandler(require('./cache-options.js'));
