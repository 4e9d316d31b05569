import { hostLimits, TextSet } from '@dcache/base';
import type { Change } from '@dcache/state';
import { nameOf } from '@dcache/state';
import { CopyEnded } from './copy-output.js';

/** Limit for the memory of the keys that wait, and the memory of a key without its text. In bytes. */
const maxBytes = hostLimits().queues.syncKeyBytes;
const overheadBytes = 64;

/** The keys that have changed since a copy got them, oldest first. A key waits once, however often it changes. */
export class ChangedKeys {
  readonly #names = new TextSet();
  #bytes = 0;
  #fault: string | undefined;
  /** Called at each change. */
  onChange: () => void = () => {};

  add({ kind, key }: Change): void {
    if (this.#fault) return;
    if (kind === 'clear' || kind === 'replaced') this.#fault = 'a whole database has changed';
    else {
      const { size } = this.#names;
      if (this.#names.add(nameOf(key)).size > size) this.#bytes += key.length + overheadBytes;
      if (this.#bytes > maxBytes) this.#fault = 'the keys change faster than the client reads';
    }
    this.onChange();
  }

  /** Undefined if none waits. Throws a `CopyEnded` if only a new copy can be correct. */
  take(): Uint8Array | undefined {
    if (this.#fault) throw new CopyEnded(this.#fault);
    const name = this.#names.oldest();
    if (name === undefined) return undefined;
    this.#names.delete(name);
    this.#bytes -= name.length + overheadBytes;
    return Buffer.from(name, 'latin1');
  }
}
