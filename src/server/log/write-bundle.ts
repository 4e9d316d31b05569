import type { WaitingWrite } from '#protocol/commands';
import { type Command, commandBytes, type Reply } from '#protocol/commands';

/** The result of one of several commands: its reply, or an error. */
export type WriteOutcome =
  { readonly reply: Reply; readonly error?: undefined } | { readonly reply?: undefined; readonly error: unknown };

/** Collects the results of several commands. */
export class WriteBundle {
  readonly #results: WriteOutcome[];
  readonly #resolve: (settled: readonly WriteOutcome[]) => void;
  #remaining: number;

  constructor(count: number, resolve: (settled: readonly WriteOutcome[]) => void) {
    this.#results = new Array<WriteOutcome>(count);
    this.#resolve = resolve;
    this.#remaining = count;
    if (count === 0) resolve(this.#results);
  }

  settle(index: number, result: WriteOutcome): void {
    this.#results[index] = result;
    if (--this.#remaining === 0) this.#resolve(this.#results);
  }
}

/** A command that reports its result to a `WriteBundle`. */
export class BundledWrite implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly #bundle: WriteBundle;
  readonly #index: number;

  constructor(command: Command, bundle: WriteBundle, index: number) {
    this.command = command;
    this.bytes = commandBytes(command);
    this.#bundle = bundle;
    this.#index = index;
  }

  resolve(reply: Reply): void {
    this.#bundle.settle(this.#index, { reply });
  }

  reject(error: unknown): void {
    this.#bundle.settle(this.#index, { error });
  }
}
