import { Socket } from 'node:net';
import { DemandPort } from './demand-port.js';
import type { IoThreads, IoThreadsOptions } from './io-threads.js';
import { thisMachine } from './load-meter.js';
import { SharedPort } from './shared-port.js';
import { hasEnoughCores } from './thread-demand.js';

/** Creates the port of a node with `--io-threads`, and logs which threads serve. */
export function threadPort(options: IoThreadsOptions): IoThreads {
  const { settings, logger } = options;
  const threads = settings.ioThreads;
  const cores = thisMachine.cores();
  const prefersDemand = settings.ioThreadsMode === 'auto' && !hasEnoughCores(cores, threads);
  if (prefersDemand && canTransferSockets()) {
    const mostThreads = Math.min(threads, cores - 1);
    logger.info(
      { threads: mostThreads, cores },
      'the main thread serves clients, and I/O threads join it while it is saturated and a core is free',
    );
    return new DemandPort(options, mostThreads);
  }
  logger.info({ threads, cores }, 'I/O threads serve all clients');
  if (prefersDemand)
    logger.warn(
      { threads, cores, node: process.versions.node },
      'I/O threads can make a node with few cores slower: with the newest Node.js 24 or later, they serve only while they help',
    );
  else if (threads >= cores)
    logger.warn(
      { threads, cores },
      'more threads than cores make requests slower: give --io-threads at most one less than there are cores',
    );
  return new SharedPort(options);
}

/** Whether this Node.js can give a connection to another thread. If so, it has a special error for a socket without a connection. */
export function canTransferSockets(): boolean {
  const socket = new Socket();
  try {
    structuredClone(socket, { transfer: [socket as never] });
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_WORKER_HANDLE_NOT_TRANSFERABLE';
  }
}
