const { nextIsrCacheHandler } = require('dcache/bcache/next');

module.exports = nextIsrCacheHandler(require('./cache-options.js'));
