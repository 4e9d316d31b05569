import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import type { SeededRandom } from '#base';
import { turn } from '#testing';
import { command } from './thread-node.ts';

/** The requests of one connection. */
export interface Pipeline {
  readonly requests: readonly Buffer[];
  /** The value that each key must have afterwards. */
  readonly values: ReadonlyMap<string, Buffer>;
}

/** The sizes lie around the limits of the fast paths, of a TLS record and of a socket's buffers. */
function randomValue(random: SeededRandom): Buffer {
  const value = Buffer.allocUnsafe(1 + random.below([20, 20, 3_000, 20_000, 140_000, 500_000][random.below(6)]!));
  // No part of a value equals a part at another offset, or of another value.
  let word = random.below(2 ** 31) + 1;
  for (let at = 0; at < value.length; at++) {
    word = (Math.imul(word, 1_664_525) + 1_013_904_223) | 0;
    value[at] = word >>> 24;
  }
  return value;
}

function generate(random: SeededRandom, prefix: string, encode: (key: string, value: Buffer) => Buffer[]): Pipeline {
  const values = new Map<string, Buffer>();
  const requests = Array.from({ length: 2 + random.below(7) }, (_, at) => {
    const value = randomValue(random);
    values.set(`${prefix}-${at}`, value);
    return encode(`${prefix}-${at}`, value);
  });
  return { requests: requests.flat(), values };
}

function head(line: string, ...headers: readonly string[]): Buffer {
  return Buffer.from([`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n'));
}

/** Uploads with a length or in chunks, mixed with reads. Each request must get the status 200. */
export function httpPipeline(random: SeededRandom, prefix: string): Pipeline {
  return generate(random, prefix, (key, value) => {
    const chunks = () =>
      cut(random, value).flatMap((part) => [Buffer.from(`${part.length.toString(16)}\r\n`), part, Buffer.from('\r\n')]);
    const upload =
      random.below(4) === 0
        ? [head(`PUT /${key}`, 'Transfer-Encoding: chunked'), ...chunks(), Buffer.from('0\r\n\r\n')]
        : [head(`PUT /${key}`, `Content-Length: ${value.length}`), value];
    // I/O threads leave the internal path to the main thread.
    const reads = [[], [], [head(`GET /${key}`)], [head('GET /-/live')], Array(12).fill(head(`HEAD /${key}`))];
    return [Buffer.concat(upload), ...reads[random.below(reads.length)]!];
  });
}

/** Writes that an I/O thread serves, and writes that move the connection to the main thread. None must fail. */
export function respPipeline(random: SeededRandom, prefix: string): Pipeline {
  return generate(random, prefix, (key, value) => {
    const set = command('SET', key, value);
    const forms = [
      [set],
      [set, command('STRLEN', key)],
      [Buffer.from('PING\r\n'), set],
      [command('MULTI'), set, command('EXEC')],
      [command('EVAL', "return redis.call('SET', KEYS[1], ARGV[1])", '1', key, value)],
      cut(random, value).map((part) => command('APPEND', key, part)),
    ];
    return forms[random.below(forms.length)]!;
  });
}

/** Cuts bytes at arbitrary offsets, and often within the first few, from which the server detects the protocol. */
export function cut(random: SeededRandom, bytes: Buffer): Buffer[] {
  const offsets = Array.from({ length: random.below(6) }, () =>
    random.below(random.below(2) === 0 ? Math.min(40, bytes.length) : bytes.length),
  );
  const ends = [...new Set([...offsets.sort((a, b) => a - b), bytes.length])].filter((offset) => offset > 0);
  return ends.map((end, at) => bytes.subarray(ends[at - 1] ?? 0, end));
}

/** Opens a connection that cuts all writes. With a `ca`, it also cuts the TLS handshake and the encrypted records. */
export async function connectCutting(random: SeededRandom, port: number, ca?: Buffer): Promise<Duplex> {
  const socket: Socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true });
  await once(socket, 'connect');
  const cutting = new Duplex({
    read: () => {},
    async write(bytes: Buffer, _encoding, done) {
      for (const part of cut(random, bytes)) {
        socket.write(part);
        await turn(random.below(3));
      }
      done();
    },
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on('data', (bytes) => cutting.push(bytes));
  socket.on('end', () => cutting.destroy()).on('error', (error) => cutting.destroy(error));
  return ca ? connectTls({ socket: cutting, ca, servername: 'localhost' }) : cutting;
}
