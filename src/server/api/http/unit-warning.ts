import type { Logger } from '#base';

/** The parameters that each logger has already warned about. */
const warnedParameters = new WeakMap<Logger, Set<string>>();

/** Logs a warning about a duration without a unit, once per parameter. */
export function logUnitWarning(logger: Logger, warning: string | undefined): void {
  if (warning === undefined) return;
  const names = warnedParameters.get(logger) ?? new Set();
  // The warning starts with the parameter's name, followed by " has ".
  const name = warning.slice(0, warning.indexOf(' has '));
  if (names.has(name)) return;
  warnedParameters.set(logger, names.add(name));
  logger.warn({}, `${warning}. This is logged once`);
}
