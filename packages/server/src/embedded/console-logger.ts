import { type Logger, silentLogger } from '@dcache/base';
import { fieldsAsText, printable } from '../observe/log-text.js';

const toConsole = (level: 'warn' | 'error') => (fields: object, message: string) => {
  const { err, ...facts } = fields as { readonly err?: { readonly message?: unknown } };
  const cause = err === undefined ? '' : `: ${printable(err?.message ?? err)}`;
  console[level](`dcache: ${printable(message)}${cause} (${fieldsAsText({ ...facts, at: new Date().toISOString() })})`);
};

/** Prints each warning and error as one line, with its fields and the time. */
export const consoleLogger: Logger = { ...silentLogger, warn: toConsole('warn'), error: toConsole('error') };
