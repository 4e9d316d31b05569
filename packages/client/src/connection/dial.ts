import dns from 'node:dns';
import { setMaxListeners } from 'node:events';
import { isIP } from 'node:net';
import type { ClientSession } from '@dcache/grpc/client';
import { ConnectError, noAnswer, socketFault, unknownHost } from '../errors/connect-fault.js';
import { handshake, type Route } from './handshake.js';

/** Time after which the next address of a name is tried as well, in milliseconds (RFC 8305 §5). */
const nextAddressMs = 250;
/** Time limit for a connection with all its steps, in milliseconds. It can outlast the call that has started it. */
const dialMs = 20_000;

/**
 * Connects to a server. Its name is resolved each time, and the first address that completes the handshake wins. Rejects
 * with a `ConnectError`, also if `signal` ends the attempt.
 */
export function dial(
  route: Route,
  signal: AbortSignal,
  onClose: (session: ClientSession) => void,
): Promise<ClientSession> {
  return new Promise((resolve, reject) => {
    const over = new AbortController();
    setMaxListeners(0, over.signal);
    const errors: ConnectError[] = [];
    let nextTimer: NodeJS.Timeout | undefined;
    const end = (): void => {
      clearTimeout(limitTimer);
      clearTimeout(nextTimer);
      signal.removeEventListener('abort', giveUp);
      over.abort();
    };
    const giveUp = (): void => {
      reject(errors.length > 0 ? mostUseful(errors) : new ConnectError(noAnswer));
      end();
    };
    const tryNext = (untried: string[], count: number): void => {
      clearTimeout(nextTimer);
      const ip = untried.shift();
      if (ip === undefined || over.signal.aborted) return;
      if (untried.length > 0) nextTimer = setTimeout(tryNext, nextAddressMs, untried, count).unref();
      handshake(ip, route, over.signal, onClose).then(
        (session) => {
          if (over.signal.aborted) return session.close();
          resolve(session);
          end();
        },
        (error: Error) => {
          errors.push(error instanceof ConnectError ? error : new ConnectError(socketFault(error), error));
          if (errors.length === count) giveUp();
          else tryNext(untried, count);
        },
      );
    };
    const limitTimer = setTimeout(giveUp, dialMs).unref();
    signal.addEventListener('abort', giveUp);
    const { host } = route.proxy ?? route.target;
    if (isIP(host) !== 0) return tryNext([host], 1);
    dns.lookup(host, { all: true }, (error, addresses) => {
      if (!error && addresses.length > 0) return tryNext(alternateFamilies(addresses), addresses.length);
      errors.push(new ConnectError(unknownHost, error ?? undefined));
      giveUp();
    });
  });
}

/** One family may not work at all (RFC 8305 §4). */
function alternateFamilies(addresses: readonly dns.LookupAddress[]): string[] {
  const first = addresses.filter(({ family }) => family === addresses[0]!.family);
  const others = addresses.filter(({ family }) => family !== addresses[0]!.family);
  return addresses.flatMap((_, at) => [first[at], others[at]].flatMap((one) => one?.address ?? []));
}

/** The error of the address that came closest to a connection. */
function mostUseful(errors: readonly ConnectError[]): ConnectError {
  const rank = ({ fault }: ConnectError): number =>
    fault.isLasting ? 3 : fault.reason === 'unreachable' ? 0 : fault.reason === 'refused' ? 1 : 2;
  return errors.reduce((best, error) => (rank(error) > rank(best) ? error : best));
}
