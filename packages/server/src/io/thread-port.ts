import { Socket } from 'node:net';
import { DemandPort } from './demand-port.js';
import type { IoThreads, IoThreadsOptions } from './io-threads.js';
import { thisMachine } from './load-meter.js';
import { SharedPort } from './shared-port.js';
import { hasEnoughCores } from './thread-demand.js';

/** Creates the port of a node with `--io-threads`. */
export function threadPort(given: Omit<IoThreadsOptions, 'cores'>): IoThreads {
  const options = { ...given, cores: thisMachine.cores() };
  const { ioThreads, ioThreadsMode } = options.settings;
  const isOnDemand = ioThreadsMode === 'auto' && !hasEnoughCores(options.cores, ioThreads) && canTransferSockets();
  return isOnDemand ? new DemandPort(options) : new SharedPort(options);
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
