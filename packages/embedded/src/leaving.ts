import type { Logger } from '@dcache/base';
import { ConsoleLogger } from './console-logger.js';
import type { ExitHook } from './exit-hooks.js';
import { unpackError, withError } from './packed-error.js';
import type { FromWorker, LogLevel, ResolvedOptions } from './resolved-options.js';

export interface LeavingNode {
  /** Lets the node upload its writes at once from now on. */
  expectEnd(): void;
  /** Lets the node stop without waiting for clients. */
  abandon(): void;
  nextReport(): FromWorker | undefined;
  logger(): Logger;
}

/**
 * Lets the node leave its cluster and upload the rest while its process ends. The application is blocked meanwhile, so that none of its
 * code runs after the signal, except for its logger. The event loop never runs again, so the log is fetched with `nextReport`.
 */
export function leaving(config: ResolvedOptions, { expectEnd, abandon, nextReport, logger }: LeavingNode): ExitHook {
  const log = (level: LogLevel, fields: object, message: string): void => {
    // A logger that writes in the background would lose the line that tells of lost writes.
    if (level === 'error' && !(logger() instanceof ConsoleLogger)) new ConsoleLogger().error(fields, message);
    try {
      logger()[level](fields, message);
    } catch {
      // The application may have closed its logger. An exception would end the process before the upload.
    }
  };
  return {
    prepare: expectEnd,
    begin: abandon,
    wait(ms) {
      const hasEnded = Atomics.wait(config.hasEnded, 0, 0, ms) !== 'timed-out';
      for (let report = nextReport(); report; report = nextReport()) {
        if (report.kind === 'log') log(report.level, withError(report.fields, report.error), report.message);
        else if (report.kind === 'ended')
          log('error', { err: unpackError(report.error) }, 'the node has not shut down cleanly');
      }
      return hasEnded;
    },
    giveUp(ms) {
      const loss = config.backup === undefined ? '' : '; the backup may lack the last writes';
      log('error', {}, `the process ends, although its node has not stopped after ${ms} ms${loss}`);
    },
  };
}
