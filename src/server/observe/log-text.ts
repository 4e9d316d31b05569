/** Names of pino's levels, padded to the same width. */
const levels: Readonly<Record<number, string>> = {
  10: 'trace',
  20: 'debug',
  30: 'info ',
  40: 'WARN ',
  50: 'ERROR',
  60: 'FATAL',
};
const infoLevel = 30;

/**
 * Formats a log line as human-readable text: time of day, level unless it is `info`, message, and the other fields.
 * `json` is a line from pino. A line that is not JSON is returned unchanged.
 */
export function toText(json: string): string {
  let line: Record<string, unknown>;
  try {
    line = JSON.parse(json) as Record<string, unknown>;
  } catch {
    return json;
  }
  const { level, time, msg = '', err, ...rest } = line;
  const levelPrefix = level === infoLevel ? '' : `${levels[level as number] ?? String(level)} `;
  const fields = fieldsAsText(rest);
  const summary = `${timeOfDay(time)} ${levelPrefix}${printable(msg)}${formatError(err)}`;
  return `${fields === '' ? summary : `${summary}  (${fields})`}\n${formatStack(err)}`;
}

/** Formats each defined field as `key=value`. */
export function fieldsAsText(fields: object): string {
  const definedFields = Object.entries(fields).filter(([, value]) => value !== undefined);
  return definedFields.map(([key, value]) => `${key}=${printable(value)}`).join(' ');
}

/** A logged error. Its message is omitted if it is already the log line's message. */
interface LoggedError {
  readonly message?: unknown;
  readonly stack?: unknown;
}

/** Formats the error's message as a suffix of the log line. Returns an empty string if it has only a stack. */
function formatError(err: unknown): string {
  if (err === undefined || hasOnlyStack(err)) return '';
  return `: ${printable((err as LoggedError).message ?? err)}`;
}

/** Formats the stack frames, one per line. Returns an empty string if the error has its own message. */
function formatStack(err: unknown): string {
  if (!hasOnlyStack(err)) return '';
  const frames = err.stack.split('\n').filter((frame) => frame.trim() !== '');
  return frames.map((frame) => `  ${printable(frame.trim())}\n`).join('');
}

function hasOnlyStack(err: unknown): err is { readonly stack: string } {
  const { message, stack } = (err ?? {}) as LoggedError;
  return message === undefined && typeof stack === 'string';
}

/** Formats the time in the local time zone, without the date. */
function timeOfDay(time: unknown): string {
  const date = new Date(String(time));
  return Number.isNaN(date.getTime()) ? '' : date.toTimeString().slice(0, 'HH:MM:SS'.length);
}

/** Escapes control characters, because text from clients must not control the terminal. */
export function printable(value: unknown): string {
  const text = typeof value === 'string' || typeof value === 'bigint' ? String(value) : JSON.stringify(value);
  return text.replace(/\p{C}/gu, (char) => `\\x${char.codePointAt(0)!.toString(16).padStart(2, '0')}`);
}
