import { keyIn } from '#protocol/commands';
import { ifValid } from '../syntax/arguments.ts';
import type { Arguments, CommandSpec } from '../syntax/command-spec.ts';
import { forEachKey } from '../syntax/key-places.ts';

/** The number of keys to prefix per event loop turn. */
export const keysPerTurn = 20_000;

/** Adds database prefixes like `withStoredKeys`, but spreads the work over several event loop turns. */
export class KeyPrefixer {
  isDone = false;
  /** The prefixed arguments, complete once `isDone`. Undefined for invalid key positions, which admission reports. */
  readonly prefixedArgs: Uint8Array[] | undefined;
  /** Resolves when `isDone` is set. */
  readonly done: Promise<void>;

  constructor(command: CommandSpec, args: Arguments, database: number, nextTurn: () => Promise<void>) {
    const positions: number[] = [];
    this.prefixedArgs = ifValid(() => forEachKey(command, args, (at) => positions.push(at))) ? args.slice() : undefined;
    this.done = this.#addPrefixes(args, positions, database, nextTurn);
  }

  async #addPrefixes(
    args: Arguments,
    positions: readonly number[],
    database: number,
    nextTurn: () => Promise<void>,
  ): Promise<void> {
    const { prefixedArgs } = this;
    for (let from = 0; prefixedArgs && from < positions.length; from += keysPerTurn) {
      for (const at of positions.slice(from, from + keysPerTurn)) prefixedArgs[at] = keyIn(database, args[at]!);
      await nextTurn();
    }
    this.isDone = true;
  }
}
