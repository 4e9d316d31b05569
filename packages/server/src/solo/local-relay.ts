import type { RelayMessage } from '@dcache/protocol/commands';
import type { RelayLinks, RespRelay } from '@dcache/redis';

/** Passes messages between the nodes of one process, as `Relay` does between machines. */
export class LocalRelay implements RespRelay {
  readonly #all: Set<LocalRelay>;
  onMessage: RespRelay['onMessage'] = () => {};
  onQuery: RespRelay['onQuery'] = () => [];
  readonly links: RelayLinks;

  constructor(all: Set<LocalRelay>) {
    this.#all = all;
    const id = all.add(this).size - 1;
    this.links = {
      others: () => [...all].map((_, at) => at).filter((at) => at !== id),
      send: (to, message) => {
        [...all][to]!.onMessage(message, id);
        return true;
      },
      ask: async (to, parts) => [...all][to]!.onQuery(parts, id),
      onChange: () => {},
    };
  }

  send(message: RelayMessage): void {
    for (const other of this.#all) if (other !== this) setImmediate(() => other.onMessage(message));
  }

  confirm(): Promise<void> | undefined {
    return this.#all.size > 1 ? new Promise((resolve) => setImmediate(resolve)) : undefined;
  }

  async ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    return [...this.#all].filter((other) => other !== this).map((other) => other.onQuery(parts));
  }
}
