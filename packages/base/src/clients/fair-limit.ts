/**
 * Limits what clients keep on a node for a long time, such as subscriptions. A client may have as much as is free for
 * the others. So a single client can take half, and there is always something left for a new one.
 */
export class FairLimit {
  readonly maxBytes: number;
  readonly #bytesOf = new Map<object, number>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Bytes of all clients. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns whether there is room. If not, nothing is taken. */
  take(client: object, bytes: number): boolean {
    const held = this.#bytesOf.get(client) ?? 0;
    if (held + bytes > this.maxBytes - this.#bytes - bytes) return false;
    this.#bytesOf.set(client, held + bytes);
    this.#bytes += bytes;
    return true;
  }

  giveAll(client: object): void {
    this.give(client, this.#bytesOf.get(client) ?? 0);
  }

  give(client: object, bytes: number): void {
    const left = (this.#bytesOf.get(client) ?? 0) - bytes;
    if (left > 0) this.#bytesOf.set(client, left);
    else this.#bytesOf.delete(client);
    this.#bytes -= bytes;
  }
}
