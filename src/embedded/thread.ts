/** The entry point of the worker thread. */
import './thread-names.ts';
import { inspect } from 'node:util';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { claimHeap, type Logger } from '#base';
import { CredentialsLink } from './credentials-link.ts';
import { GeneratedPassword } from './generated-password.ts';
import { Instance } from './instance.ts';
import { packError } from './packed-error.ts';
import type { FromWorker, LogLevel, ResolvedOptions, ToWorker } from './resolved-options.ts';

// This thread runs only the node, so all of its heap usage can be attributed to the node.
claimHeap();

interface ThreadData {
  readonly config: ResolvedOptions;
  /** The port to the application's accelerated clients. */
  readonly application: MessagePort;
  /** The port for log lines, events and responses to the application. */
  readonly reports: MessagePort;
  /** The generated password of the node that this one replaces in a hot reload. */
  readonly previousPassword: string | undefined;
}

const { config, application, reports, previousPassword } = workerData as ThreadData;
const report = (message: FromWorker): void => reports.postMessage(message);

/** Creates a logger method that forwards its lines to the application's thread. */
const log = (level: LogLevel) => (rawFields: { readonly err?: unknown }, message: string) => {
  const error = rawFields.err instanceof Error ? packError(rawFields.err) : undefined;
  const fields = error ? { ...rawFields, err: undefined } : rawFields;
  try {
    report({ kind: 'log', level, fields, message, error });
  } catch {
    // Some field could not be cloned, so send objects as text.
    const texts = Object.entries(fields).map(([name, value]) => {
      const isPrimitive = Object(value) !== value;
      return [name, isPrimitive ? value : inspect(value)];
    });
    report({ kind: 'log', level, fields: Object.fromEntries(texts), message, error });
  }
};
// Debug lines are dropped, because they would pile up while the application is blocked.
const logger: Logger = {
  debug: () => {},
  info: config.logsDetails ? log('info') : () => {},
  warn: log('warn'),
  error: log('error'),
};

const credentials = new CredentialsLink(report);
const instance = new Instance(
  config,
  logger,
  report,
  application,
  new GeneratedPassword(config, logger, previousPassword),
  config.hasCredentials ? credentials.request : undefined,
);
parentPort!.on('message', (command: ToWorker | null) => {
  if (command?.kind === 'stop') instance.stop(config.drainMs);
  else if (command?.kind === 'leave-now') instance.stop(/* drainMs */ 0);
  else if (command?.kind === 'expect-kill') instance.expectKill();
  else if (command?.kind === 'crashed') instance.noteCrash();
  else if (command?.kind === 'credentials') credentials.receive(command);
  else if (command?.kind === 'query')
    void instance.handleQuery(command.query).then((text) => report({ kind: 'response', id: command.id, text }));
});
// Wake the application's exit hook, which blocks on this flag.
process.on('exit', () => {
  Atomics.store(config.hasEnded, 0, 1);
  Atomics.notify(config.hasEnded, 0);
});
// As in the server's `main.ts`, an unhandled rejection affects only one operation, so it is just logged.
process.on('unhandledRejection', (err) => logger.error({ err }, 'an operation failed'));
instance
  .run()
  .catch((error) => report({ kind: 'ended', error: packError(error) }))
  // In a worker, `process.exit` stops only this thread.
  .finally(() => process.exit());
