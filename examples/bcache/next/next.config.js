/** @type {import('next').NextConfig} */
module.exports = {
  // Functions and components with 'use cache'.
  cacheComponents: true,
  // Next.js warns unless this is set along with `cacheComponents`. The handlers work with either value.
  partialPrefetching: true,
  cacheHandlers: { default: require.resolve('./cache-handler.js'), remote: require.resolve('./cache-handler.js') },
  // Prerendered pages, the results of `fetch`, and images.
  cacheHandler: require.resolve('./page-cache-handler.js'),
  images: { customCacheHandler: true },
  // Otherwise Next.js keeps its own copy in memory, which other servers cannot revalidate.
  cacheMaxMemorySize: 0,
};
