import { readdir } from 'node:fs/promises';
import { addAbortSignal } from 'node:stream';
import { type FileVisitor, PayloadError, RdbFileReader } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import { FileError, isSystemError } from '../../output/file-error.ts';
import { openFor, rejectTerminal } from '../../output/files.ts';
import { formatBytes } from '../../output/format.ts';
import type { Display } from '../report/display.ts';
import { describeOtherFormat, directoryAdvice, headBytes, isGzip } from './file-formats.ts';
import { gunzipped } from './gunzipped.ts';

export interface FileConsumer extends FileVisitor {
  /** Applies backpressure: resolves when more data can be accepted. */
  advance(): Promise<void>;
}

const chunkBytes = 131_072;
/** Size of the signature and version, such as `REDIS0011`. */
const rdbHeaderBytes = 9;

/**
 * Passes the content of an RDB file, which may be compressed, to `consumer`. `-` is standard input. `verb` starts the
 * progress line.
 */
export async function readFile(
  file: string,
  consumer: FileConsumer,
  { display, verb, signal }: { readonly display: Display; readonly verb: string; readonly signal: AbortSignal },
): Promise<void> {
  const directoryEntries = file === '-' ? undefined : await readdir(file).catch(() => undefined);
  if (directoryEntries)
    throw new ClientError('bad-argument', `${file} cannot be imported: ${directoryAdvice(directoryEntries)}`);
  const handle = file === '-' ? undefined : await openFor('read', file, 'r', { signal });
  const name = handle ? file : 'standard input';
  const stream = handle ? handle.createReadStream({ highWaterMark: chunkBytes }) : process.stdin;
  // The loop below receives stream errors. The empty listener only keeps them from being uncaught.
  addAbortSignal(signal, stream).on('error', () => {});
  const reader = new RdbFileReader(consumer);
  try {
    rejectTerminal(handle?.fd ?? process.stdin.fd, name, 'read');
    const size = (await handle?.stat())?.size;
    for await (const chunk of contentOf(stream)) {
      reader.push(chunk);
      await consumer.advance();
      display.showProgress(
        `${verb} ${formatBytes(stream.bytesRead)} of ${name}`,
        size ? stream.bytesRead / size : undefined,
      );
    }
    reader.finish();
  } catch (error) {
    const isGzipError = String((error as NodeJS.ErrnoException).code).startsWith('Z_');
    if (!isGzipError && isSystemError(error)) throw new FileError(file, 'read', error);
    if (!isGzipError && !(error instanceof PayloadError)) throw error;
    const location = reader.position > rdbHeaderBytes ? ` at byte ${reader.position}` : '';
    const reason = `${isGzipError ? 'its gzip data is corrupt: ' : ''}${(error as Error).message}`;
    throw new ClientError('bad-argument', `${name} cannot be imported${location}: ${reason}`, { cause: error });
  } finally {
    stream.destroy();
  }
}

/** Yields the RDB data, decompressing it if needed. Throws a `PayloadError` if it recognizes a different format. */
async function* contentOf(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let [head, chunks] = await withHead(stream);
  if (isGzip(head)) [head, chunks] = await withHead(gunzipped(chunks, chunkBytes));
  const advice = describeOtherFormat(head);
  if (advice) throw new PayloadError(advice);
  yield* chunks;
}

/** Peeks at the first bytes. Also returns the complete stream. */
async function withHead(stream: AsyncIterable<Buffer>): Promise<[head: Buffer, all: AsyncIterable<Buffer>]> {
  const rest = stream[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  // Stop at an RDB signature, so that a short file in a pipe that stays open does not block forever.
  while (head.length < headBytes && !/^(REDIS|VALKEY)\d{3}/.test(head.toString('latin1'))) {
    const { done, value } = await rest.next();
    if (done) break;
    head = Buffer.concat([head, value]);
  }
  async function* all(): AsyncGenerator<Buffer> {
    yield head;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  return [head, all()];
}
