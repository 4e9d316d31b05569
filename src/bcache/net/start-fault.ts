import { CacheError } from '../errors.ts';
import { parseListen } from './port-range.ts';

/**
 * What to do if a node cannot listen, by error code. `address` is the code of a Serf error; the others are system error
 * codes.
 */
const remedies: Readonly<Record<string, string>> = {
  EADDRINUSE: 'another process is using the port; stop it, or choose another port',
  EADDRNOTAVAIL: 'the address does not belong to this machine; use a local address, or 0.0.0.0 for all interfaces',
  EACCES: 'this process is not allowed to use the port; choose port 1024 or higher',
  address: 'the host must be a local address, or 0.0.0.0 for all interfaces',
};

const reloadAdvice =
  '. If a development server has reloaded your module, the previous cache is still using the address; see "Vite and other development servers" in docs/recipes.md';

/** Converts a socket error to the error that `createCache` rejects with. Other errors are returned unchanged. */
export function toListenError(
  error: Error & { readonly code?: unknown },
  { listen, streamPort }: { readonly listen: string; readonly streamPort: number },
): Error {
  const { code, message } = error;
  if (typeof code !== 'string') return error;
  const isTaken = code === 'EADDRINUSE' || code === 'address-in-use';
  if (isTaken && parseListen(listen).ports.length > 1) {
    const advice = 'Use a larger range: during a reload, both the old and the new processes need a port';
    return new CacheError('address-in-use', `cannot listen on ${listen}: all ports are in use. ${advice}`, {
      cause: error,
    });
  }
  const streams = streamPort === 0 ? '' : ` (streams on port ${streamPort})`;
  // An `io` error wraps the system error in its `cause`.
  const remedy =
    remedies[code] ?? (code === 'io' ? remedies[(error.cause as NodeJS.ErrnoException)?.code ?? ''] : undefined);
  const messageWithRemedy = remedy === undefined ? message : `${message}; ${remedy}`;
  const reason = code === 'EADDRNOTAVAIL' ? remedy : messageWithRemedy;
  const text = `cannot listen on ${listen}${streams}: ${reason}${isTaken ? reloadAdvice : ''}`;
  return new CacheError(isTaken ? 'address-in-use' : 'cannot-listen', text, { cause: error });
}
