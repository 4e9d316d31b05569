import type { Logger } from '@dcache/base';

/** The names of the parameters about which each log has a warning. */
const warned = new WeakMap<Logger, Set<string>>();

/** Logs the warning of a request about a duration without a unit, but only the first one for each parameter. */
export function logUnitWarning(logger: Logger, warning: string | undefined): void {
  if (warning === undefined) return;
  const names = warned.get(logger) ?? new Set();
  const name = warning.slice(0, warning.indexOf(' has '));
  if (names.has(name)) return;
  warned.set(logger, names.add(name));
  logger.warn({}, `${warning}. This is logged once`);
}
