import { newProgram, parseArguments } from '../../config/settings/command-line.ts';
import { parseBytes } from '../../config/settings/values.ts';
import type { RedisOptions } from './options.ts';
import { startRedis } from './redis.ts';

/** The port that Redis clients use by default. */
const defaultRedisPort = 6379;

/** Parses the command line. Throws a `TypeError`, or a `CommanderError` after printing the help or a usage error. */
function parseDevOptions(args: readonly string[]): RedisOptions {
  const command = newProgram('dcache dev', '')
    .description('Starts a single-node Redis server for development. Use `dcache` for a cluster.')
    .option('--port <port>', 'port to listen on; 0 selects a free port', String(defaultRedisPort))
    .option('--host <address>', 'address to listen on', '127.0.0.1')
    .option('--password <text>', 'password that clients must send (default: none)')
    .option('--http', 'also serve HTTP on the same port, with Redis commands at /-/redis')
    .option('--grpc', 'also serve gRPC on the same port, for the dcache client')
    .option('--file <path>', 'save the data to this file; by default, data is lost on exit')
    .option(
      '--max-bytes <bytes>',
      'evict entries when the data exceeds this size; by default, nothing is evicted and writes fail above 1gb',
    );
  parseArguments(command, args);
  const { port, host, password, file, maxBytes } = command.opts<Record<string, string>>();
  const { http = false, grpc = false } = command.opts<{ readonly http?: boolean; readonly grpc?: boolean }>();
  if (!/^\d{1,5}$/.test(port!) || Number(port) > 65_535)
    throw new TypeError(`--port must be a number from 0 to 65535, got ${port}`);
  return {
    port: Number(port),
    host: host!,
    ...(maxBytes === undefined ? {} : { maxBytes: parseBytes(maxBytes, 'max-bytes') }),
    keepsAlive: true,
    http,
    grpc,
    ...(password === undefined ? {} : { password }),
    ...(file === undefined ? {} : { file }),
  };
}

/** Runs `dcache dev` with the arguments after `dev`. Returns an exit code, or undefined if the server is running. */
export async function dev(args: readonly string[]): Promise<number | undefined> {
  try {
    const options = parseDevOptions(args);
    const redis = await startRedis(options);
    const { file } = options;
    const persistenceNote =
      file === undefined ? 'The data is lost on exit; use --file to keep it.' : `The data is kept in ${file}.`;
    for (const signal of ['SIGINT', 'SIGTERM'] as const)
      process.on(signal, () => {
        redis.stop().then(() => process.exit(0), exitWithError);
      });
    process.stdout.write(
      `${redis.url}\n\nThis is a single node for development and tests, without replicas. ${persistenceNote} Press Ctrl-C to stop it.\n`,
    );
    return undefined;
  } catch (error) {
    // Commander has already printed its message. It also throws after printing help, with exit code 0.
    const { exitCode } = error as { exitCode?: unknown };
    if (typeof exitCode === 'number') return exitCode;
    process.stderr.write(`dcache dev: ${(error as Error).message}\n`);
    return 1;
  }
}

function exitWithError(error: Error): never {
  process.stderr.write(`dcache dev: ${error.message}\n`);
  process.exit(1);
}
