import type { RelayMessage } from '#protocol/commands';
import type { RelayLinks, RespRelay } from '#redis';

/** Passes messages between the nodes of one process, as `Relay` does between machines. */
export class LocalRelay implements RespRelay {
  readonly #relays: Set<LocalRelay>;
  onMessage: RespRelay['onMessage'] = () => {};
  onQuery: RespRelay['onQuery'] = () => [];
  readonly links: RelayLinks;

  /** Adds this relay to `relays`, which all nodes share. A node's ID is its position in that set. */
  constructor(relays: Set<LocalRelay>) {
    this.#relays = relays;
    const id = relays.add(this).size - 1;
    this.links = {
      others: () => [...relays].map((_, at) => at).filter((at) => at !== id),
      send: (to, message) => {
        [...relays][to]!.onMessage(message, id);
        return true;
      },
      query: async (to, parts) => [...relays][to]!.onQuery(parts, id),
      onChange: () => {},
    };
  }

  send(message: RelayMessage): void {
    for (const other of this.#relays) if (other !== this) setImmediate(() => other.onMessage(message));
  }

  /** Resolves once the messages sent so far have been delivered. Returns undefined if there are no other nodes. */
  confirm(): Promise<void> | undefined {
    return this.#relays.size > 1 ? new Promise((resolve) => setImmediate(resolve)) : undefined;
  }

  /** Sends a query to all other nodes, and returns their replies. */
  async queryAll(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    return [...this.#relays].filter((other) => other !== this).map((other) => other.onQuery(parts));
  }
}
