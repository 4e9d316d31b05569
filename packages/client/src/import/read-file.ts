import { addAbortSignal } from 'node:stream';
import { PayloadError, RdbFileReader } from '@dcache/protocol';
import { FileError, isOfDisk } from '../cli/file-error.js';
import { openFor, refuseTerminal } from '../cli/files.js';
import { ClientError } from '../errors.js';
import { formatBytes } from '../format.js';
import type { Display } from './display.js';
import type { KeyWriter } from './key-writer.js';

/** Gives the content of an RDB file to `writer`. `-` is standard input. `verb` begins the line of the progress. */
export async function readFile(
  file: string,
  writer: KeyWriter,
  { display, verb, signal }: { readonly display: Display; readonly verb: string; readonly signal: AbortSignal },
): Promise<void> {
  const handle = file === '-' ? undefined : await openFor('read', file, 'r', { signal });
  const name = handle ? file : 'standard input';
  const chunks = addAbortSignal(signal, handle ? handle.createReadStream({ highWaterMark: 131_072 }) : process.stdin);
  chunks.on('error', () => {});
  const reader = new RdbFileReader(writer);
  try {
    refuseTerminal(handle?.fd ?? process.stdin.fd, name, 'read');
    const size = (await handle?.stat())?.size;
    for await (const chunk of chunks) {
      reader.push(chunk as Buffer);
      await writer.advance();
      display.progress(`${verb} ${formatBytes(reader.position)} of ${name}`, size ? reader.position / size : undefined);
    }
    reader.finish();
  } catch (error) {
    if (isOfDisk(error)) throw new FileError(file, 'read', error);
    if (!(error instanceof PayloadError)) throw error;
    const place = reader.position > 9 ? ` at byte ${reader.position}` : '';
    throw new ClientError('bad-argument', `${name} cannot be imported${place}: ${error.message}`, { cause: error });
  } finally {
    chunks.destroy();
  }
}
