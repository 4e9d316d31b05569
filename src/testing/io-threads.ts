/**
 * If `DCACHE_IO_THREADS` gives I/O threads to the nodes that this process starts, makes these threads serve all clients. By default,
 * they would not on a machine with few cores.
 */
export function forceIoThreads(): void {
  if (process.env['DCACHE_IO_THREADS']) process.env['DCACHE_IO_THREADS_MODE'] ??= 'always';
}

/** The reason to skip a test with I/O threads, or false. */
export const noThreads: string | false = process.platform !== 'linux' && 'I/O threads need Linux';
