import type { Logger } from '#base';
import { ConsoleLogger } from './console-logger.ts';
import type { ExitHook } from './exit-hooks.ts';
import { unpackError, withError } from './packed-error.ts';
import type { FromWorker, LogLevel, ResolvedOptions } from './resolved-options.ts';

export interface LeavingNode {
  /** Makes the node upload each write to the backup immediately, in case the process is killed. */
  expectKill(): void;
  /** Stops the node without waiting for clients to disconnect. */
  abandon(): void;
  /** Synchronously takes the next message from the worker thread, if there is one. */
  nextReport(): FromWorker | undefined;
  logger(): Logger;
}

/**
 * Returns an exit hook that lets the node leave its cluster and finish uploading. The hook blocks the application's
 * thread, so that no application code except the logger runs after the signal. That thread's event loop never runs
 * again, so the hook fetches the worker's log lines synchronously with `nextReport`.
 */
export function createLeaveHook(
  config: ResolvedOptions,
  { expectKill, abandon, nextReport, logger }: LeavingNode,
): ExitHook {
  const log = (level: LogLevel, fields: object, message: string): void => {
    // Also print errors to the console, because an asynchronous logger would drop the report of lost writes.
    if (level === 'error' && !(logger() instanceof ConsoleLogger)) new ConsoleLogger().error(fields, message);
    try {
      logger()[level](fields, message);
    } catch {
      // The application may have closed its logger. An exception would end the process before the upload.
    }
  };
  return {
    prepare: expectKill,
    begin: abandon,
    wait(ms) {
      // The worker thread changes this shared flag from 0 when it has finished.
      const hasEnded = Atomics.wait(config.hasEnded, 0, 0, ms) !== 'timed-out';
      for (let report = nextReport(); report; report = nextReport()) {
        if (report.kind === 'log') log(report.level, withError(report.fields, report.error), report.message);
        else if (report.kind === 'ended')
          log('error', { err: unpackError(report.error) }, 'failed to stop the node cleanly');
      }
      return hasEnded;
    },
    giveUp(ms) {
      const loss = config.backup === undefined ? '' : '; the backup may be missing the latest writes';
      log('error', {}, `exiting although the node did not stop within ${ms} ms${loss}`);
    },
  };
}
