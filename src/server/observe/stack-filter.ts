import type { Logger } from '#base';

/** The number of distinct faults that are remembered. */
const maxFaults = 256;

/**
 * Returns a logger that prints the stack trace of each fault only once. When a line repeats with the same error, its
 * `err` field is replaced by a `fault` field with the error's message. Debug lines are unchanged.
 */
export function withoutRepeatedStacks(logger: Logger): Logger {
  const loggedFaults = new Set<string>();
  const filter = (fields: object, message: string): object => {
    const { err, ...otherFields } = fields as { readonly err?: unknown };
    if (!(err instanceof Error)) return fields;
    // Ignore numbers, because each attempt may have its own file name, index or duration.
    const key = `${message}: ${err.message}`.replace(/\d+/g, '');
    if (loggedFaults.has(key)) return { ...otherFields, fault: err.message };
    loggedFaults.add(key);
    if (loggedFaults.size > maxFaults) loggedFaults.delete(loggedFaults.values().next().value!);
    return fields;
  };
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info: (fields, message) => logger.info(filter(fields, message), message),
    warn: (fields, message) => logger.warn(filter(fields, message), message),
    error: (fields, message) => logger.error(filter(fields, message), message),
  };
}
