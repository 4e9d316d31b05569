/**
 * If `DCACHE_IO_THREADS` gives I/O threads to the nodes that this process starts, makes these threads serve all clients. By default,
 * they would not on a machine with few cores.
 */
export function forceIoThreads(): void {
  if (process.env['DCACHE_IO_THREADS']) process.env['DCACHE_IO_THREADS_MODE'] ??= 'always';
}

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const hasReusePort = major > 23 || (major === 23 && minor > 0) || (major === 22 && minor >= 12);
/** The reason to skip a test with I/O threads, or false. */
export const noThreads: string | false =
  (!hasReusePort || process.platform !== 'linux') && 'I/O threads need Linux, and Node.js 22.12, 23.1 or later';
