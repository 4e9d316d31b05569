// The `dcache/embedded` entry point. It lives outside `src`, because `@dcache/embedded` depends on this package.
// biome-ignore lint/performance/noReExportAll: the package's index already lists the exports
export * from '@dcache/embedded';
