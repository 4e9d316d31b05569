import type { Logger } from '#base';
import type { ResolvedOptions } from './options.ts';

/**
 * The minimum core count for I/O threads. A write in an I/O thread also wakes the main thread, and with fewer cores
 * that costs more than the I/O thread saves (docs/design/protocols.md#io-threads).
 */
const minCores = 4;

/** Returns how many I/O threads to start, given the machine's core count. Warns if that is fewer than requested. */
export function threadCount(
  { ioThreads: threads, ioThreadsMode }: Pick<ResolvedOptions, 'ioThreads' | 'ioThreadsMode'>,
  cores: number,
  logger: Logger,
): number {
  const usefulThreads = cores < minCores ? 0 : Math.min(threads, cores - 1);
  if (ioThreadsMode === 'auto' && usefulThreads < threads) {
    logger.warn(
      { threads, cores },
      `starting ${usefulThreads} of ${threads} I/O threads, because more would make a ${cores}-core node slower; use --io-threads-mode always to start all of them`,
    );
    return usefulThreads;
  }
  return threads;
}
