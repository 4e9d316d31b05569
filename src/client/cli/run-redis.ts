import { isUtf8 } from 'node:buffer';
import { inspect } from 'node:util';
import { ArgumentError } from '#base';
import { nullArray, ServerError, type ServerReply } from '#protocol';
import { type Action, ExitCode } from '../command-line/command-line.ts';
import { ClientError } from '../errors/errors.ts';
import { type ClusterSettings, clusterAccess } from '../import/run-import.ts';
import { reportError } from '../output/error-report.ts';
import { formatValue } from '../output/format.ts';
import { printJson } from '../output/output.ts';
import { ConnectionLostError, scanKeyPages, Wire } from '../redis/wire.ts';
import { isReadOnlyCommand } from './effects.ts';
import { printEntry } from './run.ts';
import { printKeys } from './run-keys.ts';

/** The longest delay that `setTimeout` supports. */
const maxTimerMs = 2 ** 31 - 1;
/** These commands keep sending replies until the user stops the program. */
const streamingCommands = /^([ps]?subscribe|monitor)$/i;
/** These commands have their own time limit, so --timeout does not apply. */
const blockingCommands = /^(b[lrz]m?pop\w*|blmove|xread(group)?|wait(aof)?)$/i;

/**
 * Runs a command over the Redis protocol. Used for `redis` and for `--db`, because gRPC can access only database 0. If
 * `ownershipError` is set, writes fail with that error.
 */
export async function runRedis(
  action: Action,
  database: number,
  settings: ClusterSettings,
  ownershipError?: ClientError,
): Promise<ExitCode> {
  const isRead = action.kind === 'get' || action.kind === 'scan';
  if (action.kind !== 'redis' && (!isRead || action.level))
    throw new ArgumentError(
      `--db applies only to the redis command, and to the get and scan commands without --consistency; for example: --db ${database} redis DEL key`,
    );
  const wire = await openWire(settings);
  const close = (): void => wire.close();
  settings.signal.addEventListener('abort', close);
  try {
    if (ownershipError && action.kind === 'redis' && !(await isReadOnlyCommand(wire, action.words)))
      throw ownershipError;
    if (database !== 0) await wire.call('SELECT', String(database));
    if (action.kind === 'redis') return await sendAndPrint(wire, action.words, settings);
    if (action.kind === 'scan') return await printKeys(scanKeys(wire, action.prefix), action, settings);
    const value = await wire.call('GET', action.key);
    return await printEntry(action.key, value instanceof Uint8Array ? { value } : undefined, settings);
  } finally {
    close();
  }
}

/** Connects to the first address that is reachable. */
async function openWire(settings: ClusterSettings): Promise<Wire> {
  const failures: string[] = [];
  for (const address of settings.addresses)
    try {
      return await Wire.open(address, clusterAccess(settings), settings.signal);
    } catch (error) {
      if (!(error instanceof ConnectionLostError)) throw error;
      failures.push(error.message);
    }
  throw new ConnectionLostError(
    `${failures.join('; ')}; --addr must be the --redis-port of a node, or its --rpc-port with --resp`,
  );
}

async function* scanKeys(wire: Wire, prefix: string): AsyncGenerator<{ readonly key: Uint8Array }> {
  // Escape Redis's glob characters, so that the prefix matches literally.
  const pattern = `${prefix.replace(/[*?[\]\\]/g, '\\$&')}*`;
  for await (const page of scanKeyPages((args) => wire.call(...args, 'MATCH', pattern)))
    yield* page.map((key) => ({ key }));
}

/** Sends a command and prints its replies. It is never retried, because it may be a write. */
function sendAndPrint(wire: Wire, words: readonly string[], { isJson, timeoutMs }: ClusterSettings): Promise<ExitCode> {
  const isStreaming = streamingCommands.test(words[0]!);
  if (!isStreaming && !blockingCommands.test(words[0]!))
    setTimeout(
      () => wire.close(`no reply within --timeout (${timeoutMs} ms)`),
      Math.min(timeoutMs, maxTimerMs),
    ).unref();
  return new Promise((resolve, reject) => {
    wire.onClose = (error) =>
      reject(isStreaming ? error : new ClientError('unknown-outcome', `${error.message}; the command may have run`));
    // Returning true tells the connection that the reply has been handled.
    wire.interceptReply = (reply) => {
      if (reply instanceof ServerError) {
        const { message } = reply;
        reportError(isJson, formatValue(Buffer.from(message)).text.trimEnd(), { code: 'redis', message });
        resolve(message.startsWith('UNKNOWN ') ? ExitCode.unknownOutcome : ExitCode.error);
        return true;
      }
      if (isJson) printJson(toJson(reply));
      else process.stdout.write(Buffer.concat(linesOf(reply)));
      if (!isStreaming) resolve(ExitCode.ok);
      return true;
    };
    wire.post(...words);
  });
}

/** Formats a reply with one item per line. Bytes are escaped only if standard output is a terminal. */
function linesOf(reply: ServerReply): Uint8Array[] {
  if (Array.isArray(reply)) return reply.flatMap(linesOf);
  const { isTTY } = process.stdout;
  const bytes = reply instanceof Uint8Array ? reply : Buffer.from(String(toJson(reply) ?? (isTTY ? '(nil)' : '')));
  return isTTY ? [Buffer.from(formatValue(bytes).text)] : [bytes, Buffer.from('\n')];
}

function toJson(reply: ServerReply): unknown {
  if (reply === null || reply === nullArray) return null;
  if (Array.isArray(reply)) return reply.map(toJson);
  if (reply instanceof Uint8Array)
    return isUtf8(reply) ? Buffer.from(reply).toString() : { base64: Buffer.from(reply).toString('base64') };
  if (reply instanceof ServerError) return reply.message;
  // Many JSON parsers lose precision on large integers.
  if (typeof reply === 'bigint') return String(reply);
  return typeof reply === 'object' ? inspect(reply) : reply;
}
