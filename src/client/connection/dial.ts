import { setMaxListeners } from 'node:events';
import { realTimers } from '#base';
import type { ClientSession } from '#grpc/client';
import { ConnectError, noAnswer, socketFault, unknownHost } from '../errors/connect-fault.ts';
import { type Dialer, handshake, type Route } from './handshake.ts';

/** How long to wait before trying a host's next IP address in parallel (RFC 8305 §5). */
const nextAddressDelayMs = 250;
/** Overall timeout for a connection attempt, which may outlive the call that started it. */
const dialTimeoutMs = 20_000;

/**
 * Connects to a server. The host name is resolved each time, and the first IP address to complete the handshake wins.
 * All failures, including an abort through `signal`, reject with a `ConnectError`.
 */
export function dial(route: Route, signal: AbortSignal, dialer: Dialer): Promise<ClientSession> {
  return new Promise((resolve, reject) => {
    const finished = new AbortController();
    setMaxListeners(0, finished.signal);
    const errors: ConnectError[] = [];
    const addresses: string[] = [];
    let attemptCount = 0;
    let nextAddressTimer: NodeJS.Timeout | undefined;
    const cleanUp = (): void => {
      realTimers.clearTimeout(timeoutTimer);
      realTimers.clearTimeout(nextAddressTimer);
      signal.removeEventListener('abort', giveUp);
      finished.abort();
    };
    const giveUp = (): void => {
      reject(errors.length > 0 ? mostUseful(errors) : new ConnectError(noAnswer));
      cleanUp();
    };
    const tryNext = (): void => {
      realTimers.clearTimeout(nextAddressTimer);
      if (attemptCount === addresses.length || finished.signal.aborted) return;
      const ip = addresses[attemptCount++]!;
      if (attemptCount < addresses.length)
        nextAddressTimer = realTimers.setTimeout(tryNext, nextAddressDelayMs).unref();
      handshake(ip, route, finished.signal, dialer).then(
        (session) => {
          if (finished.signal.aborted) return session.close();
          resolve(session);
          cleanUp();
        },
        (error: Error) => {
          errors.push(error instanceof ConnectError ? error : new ConnectError(socketFault(error), error));
          if (errors.length === addresses.length) giveUp();
          else tryNext();
        },
      );
    };
    const timeoutTimer = realTimers.setTimeout(giveUp, dialTimeoutMs).unref();
    signal.addEventListener('abort', giveUp);
    route.resolver.resolve((resolved, error) => {
      addresses.push(...resolved.filter((ip) => !addresses.includes(ip)));
      if (addresses.length > 0) return tryNext();
      errors.push(new ConnectError(unknownHost, error));
      giveUp();
    });
  });
}

/** Returns the error from the attempt that got furthest. */
function mostUseful(errors: readonly ConnectError[]): ConnectError {
  const rank = ({ fault }: ConnectError): number => {
    if (fault.isPermanent) return 3;
    if (fault.reason === 'unreachable') return 0;
    return fault.reason === 'refused' ? 1 : 2;
  };
  return errors.reduce((best, error) => (rank(error) > rank(best) ? error : best));
}
