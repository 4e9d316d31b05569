import { CommandType, type DeleteCommand } from './command.ts';

/** After this many writes, a transaction stores its deletions as `CompactDelete`. */
export const manyWrites = 1_024;

/**
 * A deletion that stores its key as a Latin-1 string, because a script can delete hundreds of thousands of keys. A byte
 * array would use 100 more bytes of heap and keep its backing buffer alive
 * (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export class CompactDelete implements DeleteCommand {
  readonly type: typeof CommandType.delete = CommandType.delete;
  readonly #keyText: string;

  constructor(keyText: string) {
    this.#keyText = keyText;
  }

  get key(): Uint8Array {
    const keyText = this.#keyText;
    const key = new Uint8Array(keyText.length);
    for (let at = 0; at < keyText.length; at++) key[at] = keyText.charCodeAt(at);
    return key;
  }
}
