import { CacheError } from '../errors.ts';

/** Maximum length of a path in an error message. */
const maxPathLength = 100;

/**
 * Thrown for a part of a value that cannot be cached. Each enclosing object adds its step to the path while the stack
 * unwinds, so that valid values do not pay for it.
 */
export class Rejection {
  readonly #description: string;
  readonly #remedy: string;
  #path = '';

  constructor(description: string, remedy = 'it cannot be cached') {
    this.#description = description;
    this.#remedy = remedy;
  }

  /** Adds a step, such as `.name` or `[3]`, to the start of the path if `error` is a rejection. Returns `error`. */
  static within(step: string, error: unknown): unknown {
    if (error instanceof Rejection) error.#path = step + error.#path;
    return error;
  }

  toError(): CacheError {
    const path = this.#path;
    const displayPath =
      path.length > maxPathLength ? `${path.slice(0, maxPathLength / 2)}…${path.slice(-maxPathLength / 2)}` : path;
    return new CacheError(
      'not-cloneable',
      `the value${path === '' ? '' : ` at ${displayPath}`} is ${this.#description}; ${this.#remedy}`,
    );
  }
}
