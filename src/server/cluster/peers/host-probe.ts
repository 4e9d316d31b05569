import { connect } from 'node:net';
import { type Address, timeoutScale } from '#base';

/** Shorter than the interval between probes, and than the kernel's first retransmission. */
const timeoutMs = 900 * timeoutScale;
/** The errors that show a fault of the network. A host that refuses the connection has responded. */
const unreachableCodes: ReadonlySet<string | undefined> = new Set(['EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT']);

/** Resolves with whether the host responds to a TCP connection attempt. Its kernel does so even for a frozen process. */
export function probeHost({ host, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs }).unref();
    const end = (responds: boolean): void => {
      resolve(responds);
      socket.destroy();
    };
    socket.on('connect', () => end(true));
    // After a pause of this process, the timer runs before the connection's event.
    socket.on('timeout', () => setImmediate(end, false));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => end(!unreachableCodes.has(code)));
  });
}
