import { StartError } from '@dcache/base';

/** The parts of a `pino` logger that `logFatal` needs. */
export interface FatalLogger {
  isLevelEnabled(level: 'fatal'): boolean;
  fatal(fields: object, message: string): void;
}

/**
 * Reports once why the node must stop. Writes a line at level `fatal` to the log, or text to a terminal. If logging is
 * disabled, also writes text, so that the reason is always visible.
 */
export function logFatal(
  error: unknown,
  logger: FatalLogger,
  stderr: { readonly isTTY?: boolean | undefined; write(text: string): unknown },
): void {
  const { message, name, stack } = error instanceof Error ? error : new Error(String(error));
  if (stderr.isTTY || !logger.isLevelEnabled('fatal')) stderr.write(`dcache: ${message}\n`);
  // A `StartError` explains the cause and the fix, and a stack trace would suggest a bug.
  else if (error instanceof StartError) logger.fatal({ code: error.code }, message);
  else logger.fatal({ err: { type: name, stack: stackFramesOf(stack) } }, message);
}

/** The stack without the message at its start. */
function stackFramesOf(stack = ''): string {
  return stack.slice(Math.max(0, stack.search(/^ +at /m)));
}
