import { fstatSync } from 'node:fs';
import { ArgumentError } from '#base';
import { ClientError } from '../errors/errors.ts';
import { FileError, isSystemError } from '../output/file-error.ts';
import { openFor, unlessAborted } from '../output/files.ts';

/** Maximum value size that a server can be configured for. */
const maxValueBytes = 32 * 1_048_576;
const stdinFd = 0;

/** The subset of standard input that `readValue` uses. */
export type Input = AsyncIterable<Buffer> & { readonly isTTY?: boolean };

/**
 * Reads the value for `set` from a file or standard input. Explicit standard input (`-`) may be empty, like a file.
 * Otherwise, empty input is rejected, because it usually results from a job without a terminal, a failed command before
 * the pipe, or an unset variable. Reads at most as much as a server could accept.
 */
export async function readValue(
  file: string | undefined,
  signal: AbortSignal,
  input: Input = process.stdin,
  notify: (text: string) => void = (text) => process.stderr.write(text),
): Promise<Buffer> {
  const isFile = file !== undefined && file !== '-';
  const name = isFile ? file : 'standard input';
  // Reading a directory as standard input returns nothing, or fails on Windows.
  if (!isFile && input === process.stdin && isDirectory(stdinFd))
    throw new ArgumentError('standard input is a directory; it must be a file or a pipe');
  // Tell the user that the program is waiting for input.
  if (!isFile && input.isTTY)
    notify('dcache-client: reading the value from standard input; press Ctrl-D on an empty line to finish\n');
  const parts: Buffer[] = [];
  let bytes = 0;
  try {
    const source = isFile ? (await openFor('read', file, 'r', { signal })).createReadStream() : input;
    const reading = (async () => {
      for await (const part of source as AsyncIterable<Buffer>) {
        bytes += part.length;
        if (bytes > maxValueBytes)
          throw new ClientError(
            'too-large',
            `the value in ${name} exceeds ${maxValueBytes} bytes, the highest possible --max-value-bytes`,
          );
        parts.push(part);
      }
    })();
    await unlessAborted(reading, signal);
  } catch (error) {
    if (signal.aborted) throw new ClientError('aborted', 'nothing was written', { cause: error });
    throw isSystemError(error) ? new FileError(name, 'read', error) : error;
  }
  if (bytes === 0 && file === undefined)
    throw new ArgumentError(
      "no value was specified and standard input is empty; pass a value after the key, with --file or on standard input. For an empty value, use '' or --file -",
    );
  return Buffer.concat(parts);
}

function isDirectory(fd: number): boolean {
  try {
    return fstatSync(fd).isDirectory();
  } catch {
    return false;
  }
}
