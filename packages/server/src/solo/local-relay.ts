import type { RelayMessage } from '@dcache/protocol/commands';
import type { RespRelay } from '@dcache/redis';

/** Passes messages between the nodes of one process, as `Relay` does between machines. */
export class LocalRelay implements RespRelay {
  readonly #all: Set<LocalRelay>;
  onMessage: (message: RelayMessage) => void = () => {};
  onQuestion: (parts: readonly Uint8Array[]) => readonly Uint8Array[] = () => [];

  constructor(all: Set<LocalRelay>) {
    this.#all = all;
    all.add(this);
  }

  send(message: RelayMessage): void {
    for (const other of this.#all) if (other !== this) setImmediate(() => other.onMessage(message));
  }

  confirm(): Promise<void> | undefined {
    return this.#all.size > 1 ? new Promise((resolve) => setImmediate(resolve)) : undefined;
  }

  async ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    return [...this.#all].filter((other) => other !== this).map((other) => other.onQuestion(parts));
  }
}
