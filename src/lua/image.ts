import { hostLimits } from '#base';

/** The block size for comparing memory with the base image. */
const blockBytes = 1_024;
/** Memory limits for cached script images. Guest scripts have a separate limit (see `LuaOptions.isGuest`). */
const maxGuestBytes = hostLimits().buffers.luaGuestImageBytes;
const maxMainBytes = hostLimits().buffers.luaImageBytes;
/** Maximum number of scripts that are remembered as having run once. */
const maxSeenIds = 10_000;

/** A memory image taken after a script was compiled. */
interface CompiledImage {
  /** The whole image. Unchanged parts are views of the base image. */
  readonly parts: readonly { readonly at: number; readonly bytes: Uint8Array }[];
  /** The total size of the changed parts. */
  readonly changedBytes: number;
}

/** A size-limited cache of compiled scripts that evicts the oldest first. */
class CompiledCache {
  readonly images: Map<string, CompiledImage> = new Map();
  bytes = 0;
  /**
   * Scripts that have run once. Diffing the memory costs more than compiling, so scripts are cached on their second
   * run.
   */
  readonly #seenIds = new Set<string>();
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Notes a script's first run, or caches the result of `create` on its second run. */
  offer(id: string, create: () => CompiledImage): void {
    const hasRunBefore = this.#seenIds.delete(id);
    if (!hasRunBefore) {
      if (this.#seenIds.size >= maxSeenIds) this.#seenIds.clear();
      this.#seenIds.add(id);
      return;
    }
    const image = create();
    if (image.changedBytes > this.#maxBytes) return;
    this.images.set(id, image);
    this.bytes += image.changedBytes;
    for (const [oldestId, { changedBytes }] of this.images) {
      if (this.bytes <= this.#maxBytes) break;
      this.images.delete(oldestId);
      this.bytes -= changedBytes;
    }
  }
}

/**
 * Snapshots of the interpreter's memory. Every script starts from the same base image, which isolates it from earlier
 * scripts. To avoid recompiling, the memory changes made by compiling a repeated script are cached.
 */
export class LuaImage {
  readonly #baseAddress: number;
  readonly #base: Uint8Array;
  readonly #mainCache = new CompiledCache(maxMainBytes);
  readonly #guestCache = new CompiledCache(maxGuestBytes);

  /** Copies the memory between two addresses. */
  constructor(memory: Uint8Array, from: number, to: number) {
    this.#baseAddress = from;
    this.#base = memory.slice(from, to);
  }

  get bytes(): number {
    return this.#base.length + this.#mainCache.bytes + this.#guestCache.bytes;
  }

  /** Restores the image with script `id` compiled. If that is not cached, restores the base image and returns false. */
  restore(memory: Uint8Array, id: string | undefined): boolean {
    const cached = id === undefined ? undefined : (this.#mainCache.images.get(id) ?? this.#guestCache.images.get(id));
    if (!cached) memory.set(this.#base, this.#baseAddress);
    else for (const { at, bytes } of cached.parts) memory.set(bytes, at);
    return cached !== undefined;
  }

  /**
   * Offers the memory to the cache after script `id` was compiled. `to` is the end of the heap. Guest scripts evict
   * only other guest scripts.
   */
  offer(memory: Uint8Array, id: string, to: number, isGuest: boolean): void {
    (isGuest ? this.#guestCache : this.#mainCache).offer(id, () => this.#diffFromBase(memory, to));
  }

  /** Splits the memory into runs of changed and unchanged blocks, and copies only the changed runs. */
  #diffFromBase(memory: Uint8Array, to: number): CompiledImage {
    const from = this.#baseAddress;
    const end = Math.max(to, from + this.#base.length);
    const baseOf = (start: number, stop: number): Uint8Array => this.#base.subarray(start - from, stop - from);
    const isBlockChanged = (at: number): boolean => {
      const stop = Math.min(at + blockBytes, end);
      return Buffer.compare(memory.subarray(at, stop), baseOf(at, stop)) !== 0;
    };
    const parts: { at: number; bytes: Uint8Array }[] = [];
    let changedBytes = 0;
    for (let at = from, stop = from; at < end; at = stop) {
      const isRunChanged = isBlockChanged(at);
      do stop = Math.min(stop + blockBytes, end);
      while (stop < end && isBlockChanged(stop) === isRunChanged);
      parts.push({ at, bytes: isRunChanged ? memory.slice(at, stop) : baseOf(at, stop) });
      if (isRunChanged) changedBytes += stop - at;
    }
    return { parts, changedBytes };
  }
}
