/**
 * If `DCACHE_IO_THREADS` gives I/O threads to the nodes that this process starts, makes these threads serve all clients. By default,
 * they would not on a machine with few cores.
 */
export function forceIoThreads(): void {
  if (process.env['DCACHE_IO_THREADS']) process.env['DCACHE_IO_THREADS_MODE'] ??= 'always';
}
