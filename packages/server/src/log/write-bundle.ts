import { type Command, commandBytes, type Reply } from '@dcache/protocol/commands';
import type { WaitingWrite } from './write-receiver.js';

/** The result of one of several commands: its reply, or an error. */
export type Settled =
  | { readonly reply: Reply; readonly error?: undefined }
  | { readonly reply?: undefined; readonly error: unknown };

/** Collects the results of several commands. */
export class WriteBundle {
  readonly #settled: Settled[];
  readonly #resolve: (settled: readonly Settled[]) => void;
  #left: number;

  constructor(count: number, resolve: (settled: readonly Settled[]) => void) {
    this.#settled = new Array<Settled>(count);
    this.#resolve = resolve;
    this.#left = count;
    if (count === 0) resolve(this.#settled);
  }

  settle(at: number, settled: Settled): void {
    this.#settled[at] = settled;
    if (--this.#left === 0) this.#resolve(this.#settled);
  }
}

/** A command that reports its result to a `WriteBundle`. */
export class BundledWrite implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly #bundle: WriteBundle;
  readonly #at: number;

  constructor(command: Command, bundle: WriteBundle, at: number) {
    this.command = command;
    this.bytes = commandBytes(command);
    this.#bundle = bundle;
    this.#at = at;
  }

  resolve(reply: Reply): void {
    this.#bundle.settle(this.#at, { reply });
  }

  reject(error: unknown): void {
    this.#bundle.settle(this.#at, { error });
  }
}
