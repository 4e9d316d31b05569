import type { Logger } from '#base';

/** The fields of log lines that contain one or more Raft IDs. */
const memberFields: ReadonlySet<string> = new Set(['to', 'from', 'peer', 'leader', 'full', 'silent']);

/** Returns a logger that replaces members' Raft IDs with their names. */
export function withMemberNames(logger: Logger, nameOf: (id: number) => string | undefined): Logger {
  const replaceIds = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(replaceIds);
    return typeof value === 'number' ? (nameOf(value) ?? value) : value;
  };
  const fieldsOf = (fields: object): object =>
    Object.fromEntries(
      Object.entries(fields).map(([name, value]) => [name, memberFields.has(name) ? replaceIds(value) : value]),
    );
  return {
    debug: (fields, message) => logger.debug(fieldsOf(fields), message),
    info: (fields, message) => logger.info(fieldsOf(fields), message),
    warn: (fields, message) => logger.warn(fieldsOf(fields), message),
    error: (fields, message) => logger.error(fieldsOf(fields), message),
  };
}
