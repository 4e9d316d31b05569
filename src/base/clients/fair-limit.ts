/**
 * Limits long-lived client resources, such as subscriptions. A client may hold at most as much as remains free. A
 * single client can therefore use at most half of the limit, which leaves room for other clients.
 */
export class FairLimit {
  readonly maxBytes: number;
  readonly #bytesByClient = new Map<object, number>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Total bytes reserved by all clients. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Reserves `bytes` for a client if the limit allows it. Returns whether it did. */
  take(client: object, bytes: number): boolean {
    const reservedBytes = this.#bytesByClient.get(client) ?? 0;
    if (reservedBytes + bytes > this.maxBytes - this.#bytes - bytes) return false;
    this.#bytesByClient.set(client, reservedBytes + bytes);
    this.#bytes += bytes;
    return true;
  }

  /** Releases everything that a client has reserved. */
  giveAll(client: object): void {
    this.give(client, this.#bytesByClient.get(client) ?? 0);
  }

  /** Releases bytes that were reserved with `take`. */
  give(client: object, bytes: number): void {
    const remainingBytes = (this.#bytesByClient.get(client) ?? 0) - bytes;
    if (remainingBytes > 0) this.#bytesByClient.set(client, remainingBytes);
    else this.#bytesByClient.delete(client);
    this.#bytes -= bytes;
  }
}
