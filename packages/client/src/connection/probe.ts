import { connect, type Socket } from 'node:net';
import { connect as tlsConnect } from 'node:tls';

export interface Target {
  readonly host: string;
  readonly port: number;
}

/** The HTTP/2 preface and an empty SETTINGS frame. (RFC 9113 §3.4) */
const hello = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);

/**
 * Whether a server answers a TLS handshake. Used only to explain a failure, so it sends no request and checks no
 * certificate.
 */
export function answersTls(target: Target, ms: number, signal: AbortSignal): Promise<boolean> {
  return probe(ms, signal, (settle) => {
    const socket = tlsConnect({ ...target, rejectUnauthorized: false }, () => settle(true));
    // A TLS alert is an answer too.
    socket.on('error', (error: NodeJS.ErrnoException) => settle(/^ERR_SSL_\w*ALERT/.test(error.code ?? '')));
    return socket;
  });
}

/** Whether a server uses HTTP/2 without TLS. Its first frame must be SETTINGS. */
export function answersHttp2(target: Target, ms: number, signal: AbortSignal): Promise<boolean> {
  return probe(ms, signal, (settle) => {
    const socket = connect(target, () => socket.write(hello));
    let begin = Buffer.alloc(0);
    socket.on('data', (more) => {
      begin = Buffer.concat([begin, more]);
      if (begin.length >= 4) settle(begin[3] === 4 && begin[0] === 0);
    });
    socket.on('error', () => settle(false));
    return socket;
  });
}

function probe(ms: number, signal: AbortSignal, start: (settle: (is: boolean) => void) => Socket): Promise<boolean> {
  return new Promise((resolve) => {
    const settle = (is: boolean): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', stop);
      socket.destroy();
      resolve(is);
    };
    const stop = (): void => settle(false);
    const timer = setTimeout(stop, ms);
    signal.addEventListener('abort', stop, { once: true });
    const socket = start(settle);
    socket.once('close', stop);
    if (signal.aborted) stop();
  });
}
