import type { RelayMessage } from '@dcache/protocol/commands';
import type { RelayLinks, RespRelay } from '@dcache/redis';

/** Passes messages between the nodes of one process, as `Relay` does between machines. */
export class LocalRelay implements RespRelay {
  readonly #relays: Set<LocalRelay>;
  onMessage: RespRelay['onMessage'] = () => {};
  onQuery: RespRelay['onQuery'] = () => [];
  readonly links: RelayLinks;

  constructor(relays: Set<LocalRelay>) {
    this.#relays = relays;
    const id = relays.add(this).size - 1;
    this.links = {
      others: () => [...relays].map((_, at) => at).filter((at) => at !== id),
      send: (to, message) => {
        [...relays][to]!.onMessage(message, id);
        return true;
      },
      ask: async (to, parts) => [...relays][to]!.onQuery(parts, id),
      onChange: () => {},
    };
  }

  send(message: RelayMessage): void {
    for (const other of this.#relays) if (other !== this) setImmediate(() => other.onMessage(message));
  }

  confirm(): Promise<void> | undefined {
    return this.#relays.size > 1 ? new Promise((resolve) => setImmediate(resolve)) : undefined;
  }

  async ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    return [...this.#relays].filter((other) => other !== this).map((other) => other.onQuery(parts));
  }
}
