// The entry point `dcache/embedded`. Like the executable, it sits above the package that it loads.
// biome-ignore lint/performance/noReExportAll: the package has the list of names
export * from '@dcache/embedded';
