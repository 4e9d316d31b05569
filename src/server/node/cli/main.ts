import type { Logger as PinoLogger } from 'pino';
import { claimHeap, systemClock, useSettingNames, withoutSecrets } from '#base';
import type { ServerContext } from '../../api/context/server-context.ts';
import { formatConfiguration, loadConfiguration } from '../../config/settings/config.ts';
import { toOptions } from '../../config/settings/effective.ts';
import type { ServerOptions } from '../../config/settings/options.ts';
import { flagNames } from '../../config/settings/settings.ts';
import { repeatedSignalMs } from '../../config/settings/signals.ts';
import { logFatal } from '../../observe/fatal-log.ts';
import { LogOutput } from '../../observe/log-output.ts';
import { standardError } from '../../observe/log-target.ts';
import { toText } from '../../observe/log-text.ts';
import { version } from '../../version.ts';
import type { EngineServer } from '../engine/engine-server.ts';
import type { Server } from '../server.ts';
import { tuneGarbageCollector } from './garbage-collector.ts';
import { firstSteps, startMessage } from './start-message.ts';

/** Shutdown timeout, after which the process exits regardless. */
const stopTimeoutMs = 15_000;

/**
 * Runs `dcache` with these arguments. Resolves with undefined once the node is serving, or with the exit code if no
 * node was started. SIGINT stops the node immediately; SIGTERM drains it first.
 *
 * An error is reported once, as a single line on standard error: as plain text if startup fails, or as the last log
 * line if the node has to stop later.
 */
export async function main(args: readonly string[], context: ServerContext = {}): Promise<number | undefined> {
  claimHeap();
  if (args[0] === 'dev') return (await import('../solo/dev.ts')).dev(args.slice(1));
  useSettingNames(flagNames(args));
  try {
    const { action, completion, effective, warnings } = await loadConfiguration(args, process.env, version);
    if (action === 'completion') {
      process.stdout.write(completion);
      return 0;
    }
    if (action === 'run' && effective.every(({ source }) => source === 'default')) {
      for (const warning of warnings) process.stderr.write(`dcache: ${warning}\n`);
      process.stderr.write(firstSteps);
      return 1;
    }
    if (action === 'config') process.stdout.write(formatConfiguration(effective));
    const { logLevel, logFormat, ...options } = toOptions(effective);
    const isTextFormat = logFormat === 'auto' ? process.stderr.isTTY === true : logFormat === 'text';
    const ServerClass = await loadServerClass(options);
    if (action === 'config') {
      // The constructor opens no ports or connections, but rejects the same settings as a real startup would.
      new ServerClass(options, { namesFlags: true });
      for (const warning of warnings) process.stderr.write(`dcache: ${warning}\n`);
      return 0;
    }
    const { logger, output } = await createLogger(logLevel, isTextFormat);
    for (const warning of warnings) logger.warn({ id: options.id }, warning);
    const server = new ServerClass(options, {
      ...context,
      logger,
      namesFlags: true,
      logsRequests: logger.isLevelEnabled('debug'),
      droppedLogLines: () => output.dropped,
      onFatal: (error) => exitWithError(logger, error),
      onLeft: () => process.exit(0),
    });
    handleUncaughtErrors(logger);
    handleSignals(server, logger);
    process.on('SIGHUP', () => server.reload());
    await server.start();
    tuneGarbageCollector(() => server.status().maxBytes);
    if (isTextFormat && logger.isLevelEnabled('info')) output.write(formatBanner(server, options));
  } catch (error) {
    // Commander has already printed its message. It also throws after printing help, with exit code 0.
    if (typeof (error as { exitCode?: unknown }).exitCode === 'number') return (error as { exitCode: number }).exitCode;
    // A signal arrived during startup. This is not an error, and the signal handler exits the process.
    if ((error as { code?: unknown }).code === 'stopping') return undefined;
    process.stderr.write(`dcache: ${withoutSecrets((error as Error).message)}\n`);
    return 1;
  }
  return undefined;
}

/** Creates a logger that writes to standard error, and whose output is flushed when the process exits. */
async function createLogger(level: string, isTextFormat: boolean): Promise<{ logger: PinoLogger; output: LogOutput }> {
  const format = isTextFormat ? toText : undefined;
  const output = new LogOutput({ target: standardError(), clock: systemClock, format });
  process.on('exit', () => output.flushSync());
  const { default: pino } = await import('pino');
  return { logger: pino({ level, base: null, timestamp: pino.stdTimeFunctions.isoTime }, output), output };
}

function formatBanner(server: Server | EngineServer, options: ServerOptions): string {
  const { cluster, maxBytes } = server.status();
  const knownMaxBytes = server.isReady ? maxBytes : undefined;
  return startMessage(options, server.rpcAddr, version, cluster, server.redisPorts, knownMaxBytes);
}

/** Imports the server class for these options. Help and shell completion do not need to load either class. */
async function loadServerClass({ engine }: ServerOptions): Promise<typeof Server | typeof EngineServer> {
  return engine ? (await import('../engine/engine-server.ts')).EngineServer : (await import('../server.ts')).Server;
}

/**
 * Installs the signal handlers, which also work during startup. SIGTERM, typically from a service manager, drains the
 * node first. SIGINT or a later SIGTERM stops it immediately. No signal interrupts the shutdown itself, which includes
 * the final backup upload.
 */
function handleSignals(server: Server | EngineServer, logger: PinoLogger): void {
  let drainStartedAtMs: number | undefined;
  let isStopping = false;
  const stop = (): void => {
    if (isStopping) return;
    isStopping = true;
    setTimeout(
      () => exitWithError(logger, new Error(`shutdown timed out after ${stopTimeoutMs} ms`)),
      stopTimeoutMs,
    ).unref();
    server.stop().then(
      () => process.exit(0),
      (error) => exitWithError(logger, error),
    );
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', () => {
    if (drainStartedAtMs !== undefined) {
      // A signal that follows the first one closely is treated as a duplicate.
      if (systemClock.monotonicMs() - drainStartedAtMs >= repeatedSignalMs) stop();
      return;
    }
    drainStartedAtMs = systemClock.monotonicMs();
    server.drain().then(stop, (error) => exitWithError(logger, error));
  });
}

/**
 * Exits on an uncaught exception, because the node's state is then unknown. An unhandled rejection affects only one
 * operation, so it is just logged.
 */
function handleUncaughtErrors(logger: PinoLogger): void {
  process.on('uncaughtException', (error) => exitWithError(logger, error));
  process.on('unhandledRejection', (reason) => logger.error({ err: reason }, 'an operation failed'));
}

function exitWithError(logger: PinoLogger, error: unknown): never {
  // Log and exit synchronously. Another event loop turn could acknowledge a write that would then be lost.
  logFatal(error, logger, process.stderr);
  process.exit(1);
}
