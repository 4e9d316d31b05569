import { createGunzip, type Gunzip } from 'node:zlib';

/**
 * The content of all members of a gzip file. Tapes and block devices pad a member with zeros. A `Gunzip` ends there
 * without an error, and drops whatever follows. A new `Gunzip` therefore continues after the zeros.
 */
export async function* gunzipped(chunks: AsyncIterable<Buffer>, chunkSize: number): AsyncGenerator<Buffer> {
  let gunzip: Gunzip | undefined;
  try {
    for await (let rest of chunks)
      while (rest.length > 0) {
        const start = gunzip ? 0 : rest.findIndex((byte) => byte !== 0);
        if (start === -1) break;
        gunzip ??= createGunzip({ chunkSize }).on('error', () => {});
        const before = gunzip.bytesWritten;
        yield* outputFor(gunzip, rest.subarray(start));
        rest = rest.subarray(start + gunzip.bytesWritten - before);
        if (rest.length === 0) break;
        gunzip.destroy();
        gunzip = undefined;
      }
    // This fails for a truncated member.
    if (gunzip) yield* gunzip.end();
  } finally {
    gunzip?.destroy();
  }
}

/** Writes one chunk, and yields the output until the stream stops consuming the chunk. */
async function* outputFor(gunzip: Gunzip, input: Buffer): AsyncGenerator<Buffer> {
  let isConsumed = false;
  let wake = (): void => {};
  const onEvent = (): void => wake();
  gunzip.on('readable', onEvent).on('close', onEvent);
  gunzip.write(input, () => {
    isConsumed = true;
    wake();
  });
  for (;;) {
    if (gunzip.errored) throw gunzip.errored;
    const output: Buffer | null = gunzip.read();
    if (output) yield output;
    else if (isConsumed) break;
    else await new Promise<void>((resolve) => (wake = resolve));
  }
  gunzip.off('readable', onEvent).off('close', onEvent);
}
