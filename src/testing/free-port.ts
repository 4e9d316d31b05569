import { createSocket } from 'node:dgram';
import type { EventEmitter } from 'node:events';
import { createServer } from 'node:net';
import { releasePort, reservePort } from './reserved-ports.ts';

/** Lower than the ports that systems assign to outgoing connections, so that none of these can be in use. */
const firstPort = 20_000;
const portCount = 12_000;

/** Maximum number of attempts. Sufficient if there are any free ports. */
const maxTries = 1_000;

export interface FreePortOptions {
  /** The address on which the port must be free. Default 127.0.0.1. */
  readonly host?: string;
  /** Number of consecutive free ports. Returns the first one. Default 1. */
  readonly count?: number;
}

/**
 * Returns a port that is free for TCP and UDP. No other test gets it while this process runs. Rejects if the address
 * cannot be bound at all.
 */
export async function freePort(options: FreePortOptions = {}): Promise<number> {
  const { host = '127.0.0.1', count = 1 } = options;
  for (let i = 0; i < maxTries; i++) {
    const first = firstPort + Math.floor(Math.random() * (portCount - count));
    const row = Array.from({ length: count }, (_, at) => first + at);
    const ours = row.filter(reservePort);
    if (ours.length === count) {
      const isFree = await Promise.all(row.map((port) => isFreeNow(host, port)));
      if (!isFree.includes(false)) return first;
    }
    ours.forEach(releasePort);
  }
  throw new Error(`no ${count} free ports in a row on ${host} from ${firstPort} to ${firstPort + portCount}`);
}

async function isFreeNow(host: string, port: number): Promise<boolean> {
  const server = createServer();
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  const isFree = await Promise.all([
    opens(server, () => server.listen(port, host)),
    opens(socket, () => socket.bind(port, host)),
  ]);
  return !isFree.includes(false);
}

/** Whether it can be opened. Closes it again. */
function opens(listener: EventEmitter & { close(done: () => void): unknown }, open: () => void): Promise<boolean> {
  return new Promise((resolve, reject) => {
    listener.once('error', (error: NodeJS.ErrnoException) =>
      listener.close(() => (error.code === 'EADDRINUSE' ? resolve(false) : reject(error))),
    );
    listener.once('listening', () => listener.close(() => resolve(true)));
    open();
  });
}
