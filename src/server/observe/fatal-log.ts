import { StartError } from '#base';

/** The parts of a `pino` logger that `logFatal` needs. */
export interface FatalLogger {
  isLevelEnabled(level: 'fatal'): boolean;
  fatal(fields: object, message: string): void;
}

/**
 * Reports why the node must stop, as a single `fatal` log line. On a terminal, or if logging is disabled, writes plain
 * text instead, so that the reason is always visible.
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

/** Strips the leading message from a stack trace. */
function stackFramesOf(stack = ''): string {
  return stack.slice(Math.max(0, stack.search(/^ +at /m)));
}
