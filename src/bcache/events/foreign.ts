import { type Logger, silentLogger } from '#base';

/**
 * Safely calls application code, such as a listener, logger or bus. Exceptions and promise rejections go to `onFault`.
 */
export function callSafely<T>(call: () => T, onFault: (fault: unknown) => void): T | undefined {
  try {
    const result = call();
    // An unhandled rejection would crash the process.
    if (isThenable(result)) Promise.resolve(result).catch(onFault);
    return result;
  } catch (fault) {
    onFault(fault);
    return undefined;
  }
}

export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(`${describe(thrown)} was thrown`, { cause: thrown });
}

/** Returns a logger whose methods do not throw. */
export function guardLogger(logger: Logger): Logger {
  if (logger === silentLogger) return logger;
  const guard =
    (level: keyof Logger) =>
    (fields: object, message: string): void =>
      void callSafely(
        () => logger[level](fields, message),
        () => {},
      );
  return { debug: guard('debug'), info: guard('info'), warn: guard('warn'), error: guard('error') };
}

function isThenable(value: unknown): boolean {
  return typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function';
}

function describe(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return 'an object that cannot be converted to a string';
  }
}
