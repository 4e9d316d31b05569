import { readFileSync } from 'node:fs';

/** The default of `--max-connections`. */
const defaultMaxConnections = 10_000;
/** File descriptors reserved for the log, peer connections, gossip and certificates. */
const reservedFiles = 128;
/** File descriptors per I/O thread, for its event loop, its message channel and a socket for each listen address. */
const threadFiles = 8;

/** Returns this process's open file limit, or undefined if the system does not report it. */
export function openFileLimit(): number | undefined {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}

/** Returns the port's connection limit, leaving enough file descriptors for the node itself and its I/O threads. */
export function connectionLimit(
  openFiles: number | undefined,
  ioThreads = 0,
  maxConnections: number = defaultMaxConnections,
): number {
  if (openFiles === undefined) return maxConnections;
  const files = openFiles - ioThreads * threadFiles;
  // Reserve at most half of the descriptors, so that a very low limit still allows some connections.
  return Math.max(2, Math.min(maxConnections, files - Math.min(reservedFiles, Math.ceil(files / 2))));
}

/** Returns a startup warning if the open file limit allows fewer than `maxConnections` connections. */
export function openFilesWarning(
  openFiles: number | undefined,
  ioThreads = 0,
  maxConnections: number = defaultMaxConnections,
): string | undefined {
  const connections = connectionLimit(openFiles, ioThreads, maxConnections);
  if (connections === maxConnections) return undefined;
  return (
    `the open file limit is ${openFiles}, which allows only ${connections} concurrent connections; for ` +
    `${maxConnections} connections, raise it to ${maxConnections + reservedFiles + ioThreads * threadFiles} ` +
    '(ulimit -n, LimitNOFILE=)'
  );
}
