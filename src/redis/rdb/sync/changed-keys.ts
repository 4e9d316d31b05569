import { hostLimits, TextSet } from '#base';
import type { Change } from '#state';
import { nameOf } from '#state';
import { CopyAbortedError } from './copy-output.ts';

/** Memory limit for the queued keys. Each key costs its length plus `overheadBytes`. */
const maxBytes = hostLimits().queues.syncKeyBytes;
const overheadBytes = 64;

/** A queue of the keys that must be resent to a SYNC client, oldest first. Each key is queued at most once. */
export class ChangedKeys {
  readonly #names = new TextSet();
  #bytes = 0;
  #abortReason: string | undefined;
  /** Called at each change. */
  onChange: () => void = () => {};

  /** Queues a changed key. If the change affects a whole database or the queue is full, the next `take` throws. */
  add({ kind, key }: Change): void {
    if (this.#abortReason) return;
    if (kind === 'clear' || kind === 'replaced')
      this.#abortReason = 'a database was flushed or replaced during the copy';
    else {
      const { size } = this.#names;
      if (this.#names.add(nameOf(key)).size > size) this.#bytes += key.length + overheadBytes;
      if (this.#bytes > maxBytes) this.#abortReason = 'keys are changing faster than the client can read them';
    }
    this.onChange();
  }

  /** Removes and returns the oldest key, if any. Throws `CopyAbortedError` if the client needs a full resync. */
  take(): Uint8Array | undefined {
    if (this.#abortReason) throw new CopyAbortedError(this.#abortReason);
    const name = this.#names.oldest();
    if (name === undefined) return undefined;
    this.#names.delete(name);
    this.#bytes -= name.length + overheadBytes;
    return Buffer.from(name, 'latin1');
  }
}
