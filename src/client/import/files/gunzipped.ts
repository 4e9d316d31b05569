import { createGunzip, type Gunzip } from 'node:zlib';

/**
 * Decompresses all members of a gzip file. Tapes and block devices pad members with zeros, where `Gunzip` silently
 * stops and drops the remaining input. A new `Gunzip` is therefore started after each run of padding.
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
    // Ending the stream throws if the last gzip member is truncated.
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
