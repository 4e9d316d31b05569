import { once } from 'node:events';
import { show } from '#base';
import { ClientError } from '../errors/errors.ts';
import { reportError } from './error-report.ts';

/** Reports that a key does not exist, so that users can distinguish a missing value from an empty one. */
export function reportMissing(key: string): void {
  reportError(/* isJson */ false, `key ${show(key)} does not exist [not-found]`, { code: 'not-found', message: '' });
}

export function printLine(text: string): void {
  process.stdout.write(`${text}\n`);
}

export function printJson(value: unknown): void {
  printLine(JSON.stringify(value));
}

/** Writes a chunk with backpressure, so that a slow reader does not cause a large buffer. */
export async function write(target: NodeJS.WritableStream, chunk: Uint8Array, signal: AbortSignal): Promise<void> {
  if (target.write(chunk)) return;
  try {
    await once(target, 'drain', { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new ClientError('aborted', 'the output is incomplete', { cause: error });
  }
}

/** Prints a hint to standard error. */
export function printHint(text: string): void {
  process.stderr.write(`dcache-client: ${text}\n`);
}
