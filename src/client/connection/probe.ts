import { connect, type Socket } from 'node:net';
import { connect as tlsConnect } from 'node:tls';
import { realTimers } from '#base';

export interface Target {
  readonly host: string;
  readonly port: number;
}

const settingsFrameType = 4;
/** The HTTP/2 preface and an empty SETTINGS frame. (RFC 9113 §3.4) */
const hello = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, settingsFrameType, 0, 0, 0, 0, 0]),
]);

/**
 * Whether a server responds to a TLS handshake. Used only to explain a failure, so it sends no request and checks no
 * certificate.
 */
export function speaksTls(target: Target, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
  return probe(timeoutMs, signal, (settle) => {
    const socket = tlsConnect({ ...target, rejectUnauthorized: false }, () => settle(true));
    // A TLS alert is a response too. Its code can contain a slash, as in `ERR_SSL_SSL/TLS_ALERT_HANDSHAKE_FAILURE`.
    socket.on('error', (error: NodeJS.ErrnoException) => settle(/^ERR_SSL_.*ALERT/.test(error.code ?? '')));
    return socket;
  });
}

/** Whether a server uses HTTP/2 without TLS. Its first frame must be SETTINGS. */
export function speaksHttp2(target: Target, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
  return probe(timeoutMs, signal, (settle) => {
    const socket = connect(target, () => socket.write(hello));
    let received = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      // A frame starts with a 3-byte length and its type. A SETTINGS frame is short, so its first byte is 0.
      if (received.length >= 4) settle(received[3] === settingsFrameType && received[0] === 0);
    });
    socket.on('error', () => settle(false));
    return socket;
  });
}

/** Runs `start`, and destroys its socket once it settles. Resolves to false on a timeout, an abort or a close. */
function probe(
  timeoutMs: number,
  signal: AbortSignal,
  start: (settle: (result: boolean) => void) => Socket,
): Promise<boolean> {
  return new Promise((resolve) => {
    const settle = (result: boolean): void => {
      realTimers.clearTimeout(timer);
      signal.removeEventListener('abort', stop);
      socket.destroy();
      resolve(result);
    };
    const stop = (): void => settle(false);
    const timer = realTimers.setTimeout(stop, timeoutMs);
    signal.addEventListener('abort', stop, { once: true });
    const socket = start(settle);
    socket.once('close', stop);
    if (signal.aborted) stop();
  });
}
