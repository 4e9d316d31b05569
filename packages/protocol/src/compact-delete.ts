import { CommandType, type DeleteCommand } from './command.js';

/** After this many writes, a transaction stores its deletions as `CompactDelete`. */
export const manyWrites = 1_024;

/**
 * A deletion that stores its key as a Latin-1 string, because a script can delete hundreds of thousands of keys. A byte
 * array would use 100 more bytes of heap and keep its backing buffer alive
 * (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export class CompactDelete implements DeleteCommand {
  readonly type: typeof CommandType.delete = CommandType.delete;
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  get key(): Uint8Array {
    const name = this.#name;
    const key = new Uint8Array(name.length);
    for (let at = 0; at < name.length; at++) key[at] = name.charCodeAt(at);
    return key;
  }
}
