/** Bytes that are compared and stored together. */
const blockBytes = 1_024;
/** Limit for the memory of all kept differences, in bytes. Above it, the oldest ones are deleted. */
const mostKeptBytes = 16_777_216;
/** Limit for the names of scripts that have run once. */
const mostSeen = 10_000;

/** The memory after a script was compiled. */
interface Compiled {
  /** All of it. The parts that have not changed are views of the base state. */
  readonly parts: readonly { readonly at: number; readonly bytes: Uint8Array }[];
  /** The size of the other parts. */
  readonly bytes: number;
}

/**
 * The memory of the interpreter before a script runs. Each script starts with the same one, so it sees nothing of earlier
 * scripts. A script that runs again is not compiled again: the difference that compiling it makes is kept.
 */
export class LuaImage {
  readonly #from: number;
  readonly #base: Uint8Array;
  readonly #kept = new Map<string, Compiled>();
  /** Scripts that have run once. Storing the difference costs more than compiling, so it is done at the second run. */
  readonly #seen = new Set<string>();
  #keptBytes = 0;

  /** Copies the memory between two addresses. */
  constructor(memory: Uint8Array, from: number, to: number) {
    this.#from = from;
    this.#base = memory.slice(from, to);
  }

  get bytes(): number {
    return this.#base.length + this.#keptBytes;
  }

  /** Restores the base state. */
  restore(memory: Uint8Array): void {
    memory.set(this.#base, this.#from);
  }

  /** Restores the state in which a script is compiled. If it is not known, restores the base state and returns false. */
  restoreCompiled(memory: Uint8Array, sha: string): boolean {
    const known = this.#kept.get(sha);
    if (!known) this.restore(memory);
    else for (const { at, bytes } of known.parts) memory.set(bytes, at);
    return known !== undefined;
  }

  /** Call it after compiling a script. `to` is the end of the highest allocation. */
  compiled(memory: Uint8Array, sha: string, to: number): void {
    if (!this.#seen.delete(sha)) {
      if (this.#seen.size >= mostSeen) this.#seen.clear();
      this.#seen.add(sha);
      return;
    }
    const difference = this.#difference(memory, to);
    if (difference.bytes > mostKeptBytes) return;
    this.#kept.set(sha, difference);
    this.#keptBytes += difference.bytes;
    for (const [oldest, { bytes }] of this.#kept) {
      if (this.#keptBytes <= mostKeptBytes) break;
      this.#kept.delete(oldest);
      this.#keptBytes -= bytes;
    }
  }

  #difference(memory: Uint8Array, to: number): Compiled {
    const from = this.#from;
    const end = Math.max(to, from + this.#base.length);
    const baseOf = (start: number, stop: number): Uint8Array => this.#base.subarray(start - from, stop - from);
    const isChanged = (at: number): boolean => {
      const stop = Math.min(at + blockBytes, end);
      return Buffer.compare(memory.subarray(at, stop), baseOf(at, stop)) !== 0;
    };
    const parts: { at: number; bytes: Uint8Array }[] = [];
    let bytes = 0;
    for (let at = from, stop = from; at < end; at = stop) {
      const isOwn = isChanged(at);
      do stop = Math.min(stop + blockBytes, end);
      while (stop < end && isChanged(stop) === isOwn);
      parts.push({ at, bytes: isOwn ? memory.slice(at, stop) : baseOf(at, stop) });
      if (isOwn) bytes += stop - at;
    }
    return { parts, bytes };
  }
}
