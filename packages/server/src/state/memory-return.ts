import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Minimum decrease of the store's size that justifies a garbage collection, in bytes. It takes some milliseconds. */
const leastBytes = 32 * 1_048_576;

/**
 * Returns the memory of an idle node to the system. V8 collects garbage only while a program allocates. So this class
 * starts a collection when the store has become much smaller and its size is stable.
 */
export class MemoryReturn {
  readonly #collect: () => void;
  /** The maximum size of the store since the last collection. */
  #mostBytes = 0;
  #lastBytes = 0;

  constructor(collect: () => void = collector()) {
    this.#collect = collect;
  }

  /**
   * Call it periodically with the current sizes of the store and of a log in memory. Returns whether the size of the store has
   * changed since the last call.
   */
  look(allocatedBytes: number, logBytes = 0): boolean {
    const isSteady = allocatedBytes === this.#lastBytes;
    const bytes = allocatedBytes + logBytes;
    this.#lastBytes = allocatedBytes;
    this.#mostBytes = Math.max(this.#mostBytes, bytes);
    if (!isSteady || this.#mostBytes - bytes < leastBytes) return !isSteady;
    this.#mostBytes = bytes;
    this.#collect();
    return false;
  }
}

let known: (() => void) | undefined;

/** The `gc` function of V8. Normally, Node.js provides it only with a flag at the start. */
function collector(): () => void {
  if (known) return known;
  setFlagsFromString('--expose-gc');
  known = runInNewContext('gc') as () => void;
  setFlagsFromString('--no-expose-gc');
  return known;
}
