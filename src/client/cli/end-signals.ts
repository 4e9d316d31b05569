// The tests for Windows run on Node.js 22. They add the function used below, which a named import would not find.
import util from 'node:util';

const signalNames = ['SIGINT', 'SIGTERM'] as const;
type SignalName = (typeof signalNames)[number];

/**
 * Converts the first SIGINT or SIGTERM to an abort, so that the operation in progress can clean up. A second signal
 * terminates the process as usual.
 */
export class TerminationSignals {
  readonly #controller = new AbortController();
  readonly #listeners: readonly (readonly [SignalName, () => void])[];
  #received: SignalName | undefined;

  constructor() {
    this.#listeners = signalNames.map((name) => [name, () => this.#onSignal(name)] as const);
    for (const [name, listener] of this.#listeners) process.on(name, listener);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The received signal, with the exit code that shells use for it. Undefined if there was none. */
  get received(): { readonly name: SignalName; readonly exitCode: number } | undefined {
    return this.#received && { name: this.#received, exitCode: util.convertProcessSignalToExitCode(this.#received) };
  }

  [Symbol.dispose](): void {
    for (const [name, listener] of this.#listeners) process.off(name, listener);
  }

  #onSignal(name: SignalName): void {
    this.#received = name;
    this[Symbol.dispose]();
    this.#controller.abort(new Error(name));
  }
}
