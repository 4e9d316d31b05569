import { isUtf8 } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { CommanderError } from 'commander';
import { ArgumentError, tokenMistake } from '#base';
import { readTextFile, wordLines } from '#base/text-file';
import { Client } from '../client.ts';
import type { TlsFiles } from '../command-line/command-import.ts';
import { type Action, type Connection, ExitCode, parseCommandLine } from '../command-line/command-line.ts';
import { ClientError, type ClientErrorCode } from '../errors/errors.ts';
import { type ClusterSettings, runCopy } from '../import/run-import.ts';
import { checkAddress } from '../options/address.ts';
import { checkTls, type TlsOptions } from '../options/tls.ts';
import { reportError } from '../output/error-report.ts';
import { FileError, isSystemError } from '../output/file-error.ts';
import { version } from '../version.ts';
import { explainError } from './advice.ts';
import { TerminationSignals } from './end-signals.ts';
import { type Destination, findLocalBackup, withLocalNode } from './local-node.ts';
import { run } from './run.ts';
import { runRedis } from './run-redis.ts';

const exitCodes: Partial<Record<ClientErrorCode, ExitCode>> = {
  'not-found': ExitCode.notFound,
  'precondition-failed': ExitCode.preconditionFailed,
  unavailable: ExitCode.unavailable,
  timeout: ExitCode.unavailable,
  'unknown-outcome': ExitCode.unknownOutcome,
};

/**
 * Runs `dcache-client` with these arguments and resolves with the exit code. Each error is printed to standard error as
 * a single line.
 */
export async function main(args: readonly string[]): Promise<number> {
  // A consumer such as `head` may close the pipe early. This is not an error.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => process.exit(error.code === 'EPIPE' ? 0 : 1));
  using signals = new TerminationSignals();
  let isJson = false;
  /** Whether the command uses the Redis protocol, in which case its errors already include advice. */
  let speaksRedis = false;
  let timeoutMs = Number.POSITIVE_INFINITY;
  const fail = (code: string, error: Error, exitCode: ExitCode, text = error.message): ExitCode => {
    reportError(isJson, text, { code, reason: (error as Partial<ClientError>).reason, message: error.message });
    return exitCode;
  };
  try {
    await checkEncoding(args);
    const { connection: requestedConnection, action } = parseCommandLine(args, version);
    ({ isJson, timeoutMs } = requestedConnection);
    const connection: Destination = needsNode(action)
      ? await withLocalNode(requestedConnection, action)
      : requestedConnection;
    const { signal } = signals;
    const { database = 0 } = connection;
    speaksRedis = database !== 0 || ['redis', 'import', 'export'].includes(action.kind);
    if (action.kind === 'redis' || database !== 0)
      return await runRedis(action, database, clusterSettings(connection, signal), connection.ownershipError);
    // These commands keep their own exit code after an interrupt, which is the normal way to finish `--follow`.
    if (action.kind === 'import' || action.kind === 'export') {
      const side = action.kind === 'import' ? 'source' : 'target';
      const urlTls = action.url?.isTls ? readTls(action.urlTls, side) : undefined;
      if (urlTls) withFlagNames(action.urlTls, side, () => checkTls(urlTls));
      return await runCopy(action, { ...clusterSettings(connection, signal), urlTls });
    }
    await using client = createClient(connection);
    const code = await run(client, action, {
      addresses: connection.addresses,
      loginToken: connection.loginToken,
      isJson: connection.isJson,
      signal,
      progress: process.stderr,
      localBackup: () => findLocalBackup(requestedConnection, action),
    });
    return signals.received?.exitCode ?? code;
  } catch (error) {
    if (signals.received && error instanceof ClientError) {
      const message = `interrupted by ${signals.received.name}: ${error.message}`;
      reportError(isJson, message, { code: error.code, message });
      return signals.received.exitCode;
    }
    // Commander has already printed its message. It also throws after `--help`, with exit code 0.
    if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.ok : ExitCode.usage;
    if (error instanceof ArgumentError) return fail('bad-argument', error, ExitCode.usage);
    if (error instanceof ClientError)
      return fail(
        error.code,
        error,
        exitCodes[error.code] ?? ExitCode.error,
        speaksRedis ? `${error.message} [${error.code}]` : explainError(error, timeoutMs) + addressVariableHint(error),
      );
    if (error instanceof FileError || isSystemError(error)) return fail('file', error, ExitCode.error);
    throw error;
  }
}

/**
 * Throws if an argument is not valid UTF-8. Node.js replaces invalid bytes with U+FFFD, so distinct keys could collide.
 * If the raw command line is unavailable, any argument that contains U+FFFD is rejected.
 */
async function checkEncoding(args: readonly string[]): Promise<void> {
  const invalidArgument = args.find((arg) => arg.includes('\ufffd'));
  if (invalidArgument === undefined) return;
  const bytes = await readFile('/proc/self/cmdline').catch(() => undefined);
  if (bytes && isUtf8(bytes)) return;
  throw new ArgumentError(
    `the argument ${JSON.stringify(invalidArgument)} is not valid UTF-8; it must be text (for a binary key, use HTTP with percent-encoding)`,
  );
}

function createClient(connection: Connection): Client {
  const { addresses, timeoutMs } = connection;
  const { token, tls } = readCredentials(connection);
  const options = { address: addresses, timeoutMs, ...(token === undefined ? {} : { token }), ...(tls ? { tls } : {}) };
  return withFlagNames(connection, 'tls', () => new Client(options));
}

function needsNode(action: Action): boolean {
  if (action.kind === 'backup-restore') return action.to === undefined;
  return !['completion', 'backup-list', 'backup-check'].includes(action.kind);
}

/** Reads the token and TLS files, and validates the addresses and TLS options. Throws an `ArgumentError`. */
function clusterSettings(connection: Connection, signal: AbortSignal): ClusterSettings {
  const { addresses, timeoutMs, isJson } = connection;
  const { token, tls } = readCredentials(connection);
  withFlagNames(connection, 'tls', () => {
    // An empty list is rejected with the same message as an empty address.
    if (addresses.length === 0) checkAddress('');
    for (const address of addresses) checkAddress(address);
    if (tls) checkTls(tls);
  });
  return { addresses, timeoutMs, isJson, token, tls, signal };
}

function readCredentials(connection: Connection): Pick<ClusterSettings, 'token' | 'tls'> {
  const { token, tokenFile, isTls } = connection;
  return {
    token: tokenFile === undefined ? token : readTokenFile(tokenFile),
    tls: isTls ? readTls(connection, 'tls') : undefined,
  };
}

/** Reads the TLS files. `flagPrefix` is the start of their flag names, for error messages. */
function readTls({ caFile, certFile, keyFile, serverName }: TlsFiles, flagPrefix: string): TlsOptions {
  return {
    ca: readPemFile(`--${flagPrefix}-ca-file`, caFile),
    cert: readPemFile(`--${flagPrefix}-cert-file`, certFile),
    key: readPemFile(`--${flagPrefix}-key-file`, keyFile),
    serverName,
  };
}

function readPemFile(flag: string, file: string | undefined): string | undefined {
  return file === undefined ? undefined : readText(flag, file, 'PEM');
}

function readText(flag: string, file: string, expected: string): string {
  try {
    return readTextFile(file, file);
  } catch (error) {
    const { cause } = error as Error;
    const { message } = cause ? new FileError(file, 'read', cause as NodeJS.ErrnoException) : (error as Error);
    throw new ArgumentError(`${flag} ${message}; it must be a file with ${expected}`, { cause: error });
  }
}

/** Calls `use`, and rewrites any `ArgumentError` to mention flags and file names instead of library options. */
function withFlagNames<Result>({ caFile, certFile, keyFile }: TlsFiles, flagPrefix: string, use: () => Result): Result {
  try {
    return use();
  } catch (error) {
    if (!(error instanceof ArgumentError)) throw error;
    const message = error.message
      .replace(/^address /, '--addr ')
      .replace(/^token /, '--token ')
      .replace(/^timeoutMs /, '--timeout in milliseconds ')
      .replace(/^tls\.ca /, `--${flagPrefix}-ca-file ${caFile} `)
      .replace(/^tls\.cert /, `--${flagPrefix}-cert-file ${certFile} `)
      .replace(/^tls\.key /, `--${flagPrefix}-key-file ${keyFile} `);
    throw new ArgumentError(message, { cause: error });
  }
}

/** Returns a hint if the user has set the server's address variable instead of the client's. */
function addressVariableHint({ code }: ClientError): string {
  const { DCACHE_ADDR: serverAddress, DCACHE_CLIENT_ADDR: clientAddress } = process.env;
  if (code !== 'unavailable' || serverAddress === undefined || clientAddress !== undefined) return '';
  return " (the client reads DCACHE_CLIENT_ADDR and ignores DCACHE_ADDR, which is the servers' Serf address)";
}

/** Reads a file with a single token. */
function readTokenFile(file: string): string {
  const name = `--token-file ${file}`;
  const lines = wordLines(readText('--token-file', file, 'one token'));
  // If the file has only one line, that line is the token even if it looks like a comment.
  const [first, second] = lines
    .filter(({ isComment }) => !isComment || lines.length === 1)
    .map(({ number, words }) => ({ number, text: words.join(' ') }));
  // The first line must be one word of visible ASCII, and there must be no second line.
  const invalidLine = first && /^[!-~]+$/.test(first.text) ? second : first;
  if (!first || invalidLine)
    throw new ArgumentError(
      `${name} must contain exactly one token${invalidLine ? `, but line ${invalidLine.number} has other content` : ''}; the format of a server's --auth-token-file is not supported`,
    );
  const mistake = tokenMistake(first.text);
  if (mistake) throw new ArgumentError(`${name} line ${first.number} ${mistake}; the line must contain only the token`);
  return first.text;
}
