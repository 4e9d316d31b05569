import { CommandType, type DeleteCommand } from './command.js';

/** In a transaction, deletions after this many writes are compact. */
export const manyWrites = 1_024;

/**
 * A deletion that keeps its key as a string, with one character for each byte. An array of bytes takes 100 bytes of
 * heap more, and keeps the buffer around it alive. A script can delete hundreds of thousands of keys (docs/design/scripts.md#from-a-script-to-a-log-entry).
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
