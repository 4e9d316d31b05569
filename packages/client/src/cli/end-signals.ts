/** The signals that end a process, with their numbers. */
const numbers = { SIGINT: 2, SIGTERM: 15 } as const;
type Ending = keyof typeof numbers;

/**
 * Converts the first SIGINT or SIGTERM to an abort, so that an incomplete operation can clean up. The second signal
 * ends the process as usual.
 */
export class EndSignals {
  readonly #aborting = new AbortController();
  readonly #listeners: readonly (readonly [Ending, () => void])[];
  #by: Ending | undefined;

  constructor() {
    this.#listeners = (Object.keys(numbers) as Ending[]).map((name) => [name, () => this.#end(name)] as const);
    for (const [name, listener] of this.#listeners) process.on(name, listener);
  }

  get signal(): AbortSignal {
    return this.#aborting.signal;
  }

  /** The received signal, with the exit code that shells use for it. Undefined if there was none. */
  get by(): { readonly name: Ending; readonly exitCode: number } | undefined {
    return this.#by && { name: this.#by, exitCode: 128 + numbers[this.#by] };
  }

  [Symbol.dispose](): void {
    for (const [name, listener] of this.#listeners) process.off(name, listener);
  }

  #end(name: Ending): void {
    this.#by = name;
    this[Symbol.dispose]();
    this.#aborting.abort(new Error(name));
  }
}
