import { gunzip, inflate } from 'node:zlib';
import type { Share } from '#base';
import { type Fault, Status, type StatusError } from './status.ts';

/**
 * The compression algorithms supported for requests (gRPC over HTTP/2, "Message-Encoding"). Responses are not
 * compressed.
 */
export const acceptedEncodings = 'identity,deflate,gzip';

/** DEFLATE's maximum compression ratio: a 258-byte match can be encoded in two bits (RFC 1951 §3.2.5). */
const maxExpansion = 1_032;

/** Returns an upper bound on a message's decompressed size. */
export function maxDecompressedBytes({ length }: Buffer, maxBytes: number): number {
  return Math.min(maxBytes, length * maxExpansion);
}

/**
 * Waits for room in `share`, the call's part of the memory budget. Then decompresses a message and leaves its size
 * reserved. Resolves with undefined if the share closes first. Rejects with a `StatusError` if the message is invalid
 * or exceeds `maxBytes`.
 */
export async function decompress(
  bytes: Buffer,
  encoding: string | undefined,
  maxBytes: number,
  share: Share,
): Promise<Buffer | undefined> {
  const reservedBytes = maxDecompressedBytes(bytes, maxBytes);
  const isReserved = share.take(reservedBytes) || (await share.wait(reservedBytes));
  if (!isReserved) return undefined;
  // Hold the memory until zlib finishes, even if the call ends first.
  const workingMemory = share.split(reservedBytes);
  try {
    const decompressed = await runZlib(bytes, encoding, maxBytes);
    share.hold(decompressed.length);
    return decompressed;
  } finally {
    workingMemory.close();
  }
}

function decompressorOf(encoding: string | undefined): typeof inflate | undefined {
  if (encoding === 'gzip') return gunzip;
  return encoding === 'deflate' ? inflate : undefined;
}

function runZlib(bytes: Buffer, encoding: string | undefined, maxBytes: number): Promise<Buffer> {
  const unpack = decompressorOf(encoding);
  return new Promise((resolve, reject) => {
    const fail = (code: number, fault: Fault, details: string): void =>
      reject({ code, fault, details } satisfies StatusError);
    if (!unpack)
      return fail(Status.internal, 'bad-request', 'the message is compressed, but there is no grpc-encoding');
    unpack(bytes, { maxOutputLength: maxBytes }, (error, decompressed) => {
      if (!error) return resolve(decompressed);
      if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE')
        return fail(
          Status.resourceExhausted,
          'too-large',
          `a message above ${maxBytes} bytes after decompression is not allowed`,
        );
      fail(Status.internal, 'bad-request', `the message is not valid ${encoding}: ${error.message}`);
    });
  });
}

export function isAcceptedEncoding(encoding: string): boolean {
  return encoding === 'identity' || encoding === 'gzip' || encoding === 'deflate';
}
