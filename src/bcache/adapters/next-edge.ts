// Replaces `next.ts` in the edge runtime, through the export condition `edge-light`. Next.js bundles the cache handlers into
// middleware and edge routes, where Node.js modules are missing. So these handlers must not import anything.
//
// They cache nothing. A self-hosted server passes its own `cacheHandler` to the edge code that it runs.

import type { NextCacheHandler, NextIsrCacheHandler } from './next.ts';

export function nextCacheHandler(): NextCacheHandler {
  return {
    get: async () => undefined,
    set: async () => {},
    refreshTags: async () => {},
    getExpiration: async () => 0,
    updateTags: async () => {},
  };
}

export function nextIsrCacheHandler(): new () => NextIsrCacheHandler {
  return class EdgeIsrHandler implements NextIsrCacheHandler {
    async get(): Promise<null> {
      return null;
    }

    async set(): Promise<void> {}

    async revalidateTag(): Promise<void> {}

    resetRequestCache(): void {}
  };
}
