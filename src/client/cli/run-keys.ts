import { isUtf8 } from 'node:buffer';
import type { ScannedKey } from '../calls/scan.ts';
import type { Client } from '../client.ts';
import type { KeyAction } from '../command-line/command-keys.ts';
import { ExitCode } from '../command-line/command-line.ts';
import { ClientError } from '../errors/errors.ts';
import { formatKey } from '../output/format.ts';
import { printHint, printJson, printLine, reportMissing, write } from '../output/output.ts';

interface OutputOptions {
  readonly isJson: boolean;
  readonly signal: AbortSignal;
}

/** Runs the commands that increment, touch, scan, watch and delete keys. Resolves with the exit code. */
export async function runKeys(client: Client, action: KeyAction, { isJson, signal }: OutputOptions): Promise<ExitCode> {
  switch (action.kind) {
    case 'increment': {
      const { key, amount, ttlMs } = action;
      const value = await client.increment(key, amount, { ttlMs, signal });
      // Print the value as a string, because many JSON parsers lose precision on large integers.
      if (isJson) printJson({ key, value: String(value) });
      else printLine(String(value));
      return ExitCode.ok;
    }
    case 'touch': {
      const { key, ttlMs } = action;
      const touched = await client.touch(key, ttlMs, { signal });
      if (isJson) printJson({ key, touched });
      else if (!touched) reportMissing(key);
      return touched ? ExitCode.ok : ExitCode.notFound;
    }
    case 'scan':
      return printKeys(client.scan(action.prefix, { level: action.level, signal }), action, { isJson, signal });
    case 'watch':
      return printChanges(client, action, { isJson, signal });
    case 'delete-prefix': {
      const { prefix } = action;
      const deleted = await client.deletePrefix(prefix, { signal });
      if (isJson) printJson({ prefix, deleted });
      else printLine(String(deleted));
      if (deleted === 0 && !isJson) warnIfPattern(prefix);
      return ExitCode.ok;
    }
  }
}

/** Watches a prefix, and prints each change until the user interrupts. */
async function printChanges(
  client: Client,
  action: KeyAction & { readonly kind: 'watch' },
  { isJson, signal }: OutputOptions,
): Promise<ExitCode> {
  if (!isJson) warnIfPattern(action.prefix);
  for await (const { kind, key, revision, position } of client.watch({
    prefix: action.prefix,
    position: action.position,
    signal,
  })) {
    const affectsAllKeys = kind === 'clear' || kind === 'compacted';
    const event = { kind, ...(affectsAllKeys ? {} : keyJsonFields(key)), revision, position };
    if (isJson) await print(JSON.stringify(event), '\n', signal);
    else {
      const text = affectsAllKeys
        ? kind
        : Buffer.concat([Buffer.from(`${kind} `), Buffer.from(keyText(key, action.isNull))]);
      await print(text, terminatorOf(action.isNull), signal);
    }
  }
  return ExitCode.ok;
}

/** Prints the result of a scan. */
export async function printKeys(
  keys: AsyncIterable<Pick<ScannedKey, 'key'> & Partial<ScannedKey>>,
  { prefix, isNull: isNullTerminated }: KeyAction & { readonly kind: 'scan' },
  { isJson, signal }: OutputOptions,
): Promise<ExitCode> {
  let isEmpty = true;
  for await (const { key, revision, ttlMs } of keys) {
    isEmpty = false;
    if (isJson) await print(JSON.stringify({ ...keyJsonFields(key), revision, ttlMs }), '\n', signal);
    else await print(keyText(key, isNullTerminated), terminatorOf(isNullTerminated), signal);
  }
  if (isEmpty && !isJson) warnIfPattern(prefix);
  return ExitCode.ok;
}

/** Prints a hint if the prefix looks like a glob pattern. */
function warnIfPattern(prefix: string): void {
  const wildcardIndex = prefix.search(/[*?]/);
  if (wildcardIndex >= 0)
    printHint(
      `the argument is a prefix, not a pattern, so ${prefix[wildcardIndex]} matches only itself; did you mean '${prefix.slice(0, wildcardIndex)}'?`,
    );
}

function terminatorOf(isNullTerminated: boolean): '\0' | '\n' {
  return isNullTerminated ? '\0' : '\n';
}

function print(text: string | Uint8Array, end: '\0' | '\n', signal: AbortSignal): Promise<void> {
  return write(process.stdout, Buffer.concat([Buffer.from(text as string), Buffer.from(end)]), signal);
}

function keyJsonFields(key: Uint8Array): object {
  return isUtf8(key) ? { key: Buffer.from(key).toString() } : { keyBase64: Buffer.from(key).toString('base64') };
}

/** Formats a key for output. With `--null`, returns the key unchanged, or throws if it contains a null byte. */
function keyText(key: Uint8Array, isNullTerminated: boolean): Uint8Array | string {
  if (!isNullTerminated) return formatKey(key, process.stdout.isTTY === true);
  if (key.includes(0))
    throw new ClientError(
      'bad-argument',
      `the key ${formatKey(key, /* isForDisplay */ true)} contains a null byte; use --json`,
    );
  return key;
}
