import type { Logger } from '#base';
import { fieldsAsText, printable } from '#server/embedding/application';

/** How long warnings with the field `waitsForPeers` are held back, because instances never start at the same moment. */
const holdMs = 10_000;

/** Prints each warning and error as one line, with its fields and the time. */
export class ConsoleLogger implements Logger {
  /** The warnings being held back. Undefined once startup has finished or has taken too long. */
  #deferredWarnings: string[] | undefined = [];
  readonly #timer = setTimeout(() => this.flushDeferred(), holdMs).unref();

  debug(): void {}
  info(): void {}

  warn(fields: object, message: string): void {
    const line = formatLine(fields, message);
    if (this.#deferredWarnings && 'waitsForPeers' in fields) this.#deferredWarnings.push(line);
    else console.warn(line);
  }

  error(fields: object, message: string): void {
    console.error(formatLine(fields, message));
  }

  /** Prints the held warnings, which explain why the node is waiting. */
  flushDeferred(): void {
    for (const line of this.#deferredWarnings ?? []) console.warn(line);
    this.discardDeferred();
  }

  /** Discards the held warnings and stops holding new ones. Call this once the node is serving. */
  discardDeferred(): void {
    clearTimeout(this.#timer);
    this.#deferredWarnings = undefined;
  }
}

function formatLine(fields: object, message: string): string {
  const {
    err,
    waitsForPeers: _,
    ...otherFields
  } = fields as { readonly waitsForPeers?: true; readonly err?: { readonly message?: unknown } };
  const cause = err === undefined ? '' : `: ${printable(err?.message ?? err)}`;
  return `dcache: ${printable(message)}${cause} (${fieldsAsText({ ...otherFields, at: new Date().toISOString() })})`;
}
