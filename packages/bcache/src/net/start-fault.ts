import { CacheError } from '../errors.js';
import { readListen } from './port-range.js';

/** Reasons why a node cannot listen, and what to do. */
const remedies: Readonly<Record<string, string>> = {
  EADDRINUSE: 'another process uses the port; stop it, or choose another port',
  EADDRNOTAVAIL: 'no address of this machine; its own are allowed, and 0.0.0.0 for all',
  EACCES: 'this process may not use the port; choose one from 1024',
  address: 'the host has to be an address of this machine, or 0.0.0.0 for all',
};

const reloadAdvice =
  '. If a development server has reloaded your module, the earlier cache still has the address: see "Vite and other development servers" in docs/recipes.md';

/** Converts a socket error to the error that `createCache` rejects with. Other errors are returned unchanged. */
export function startFault(
  error: Error & { readonly code?: unknown },
  { listen, streamPort }: { readonly listen: string; readonly streamPort: number },
): Error {
  const { code, message } = error;
  if (typeof code !== 'string') return error;
  const isTaken = code === 'EADDRINUSE' || code === 'address-in-use';
  if (isTaken && readListen(listen).ports.length > 1) {
    const advice = 'Use a larger range: during a reload, both the old and the new processes need a port';
    return new CacheError('address-in-use', `cannot listen on ${listen}: all ports are in use. ${advice}`, {
      cause: error,
    });
  }
  const streams = streamPort === 0 ? '' : ` (streams on port ${streamPort})`;
  const remedy =
    remedies[code] ?? (code === 'io' ? remedies[(error.cause as NodeJS.ErrnoException)?.code ?? ''] : undefined);
  const why = code === 'EADDRNOTAVAIL' ? remedy : remedy === undefined ? message : `${message}; ${remedy}`;
  const text = `cannot listen on ${listen}${streams}: ${why}${isTaken ? reloadAdvice : ''}`;
  return new CacheError(isTaken ? 'address-in-use' : 'cannot-listen', text, { cause: error });
}
