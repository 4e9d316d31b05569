import type { Clock, Random } from '#base';
import { type Bus, type BusHandlers, type BusMember, type BusStats, busProtocol } from '#bcache';

export const longestDelayMs = 4;

/** Connects caches. Each message takes some virtual milliseconds; those between two nodes keep their order. */
export class DelayedHub {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #maxDelayMs: number;
  readonly #handlers = new Map<string, BusHandlers>();

  constructor(clock: Clock, random: Random, maxDelayMs: number = longestDelayMs) {
    this.#maxDelayMs = maxDelayMs;
    this.#clock = clock;
    this.#random = random;
  }

  bus(id: string): Bus {
    /** When the last message to each node arrives. */
    const lastAtMs = new Map<string, number>();
    const send = (to: string, bytes: Uint8Array): void => {
      const nowMs = this.#clock.monotonicMs();
      const atMs = Math.max(lastAtMs.get(to) ?? 0, nowMs + this.#random.next() * this.#maxDelayMs);
      lastAtMs.set(to, atMs);
      const copy = bytes.slice();
      this.#clock.after(atMs - nowMs, () => this.#handlers.get(to)?.message(id, copy));
    };
    return {
      start: async (handlers): Promise<void> => {
        this.#handlers.set(id, handlers);
        for (const [other, { peers, connected }] of this.#handlers) {
          peers([...this.#handlers.keys()].filter((name) => name !== other));
          for (const name of this.#handlers.keys()) if (name !== other) connected(name);
        }
        if (this.#handlers.size === 1) handlers.alone();
      },
      members: (): readonly BusMember[] =>
        [id, ...[...this.#handlers.keys()].filter((name) => name !== id)].map((name) => ({
          id: name,
          address: '',
          protocol: busProtocol,
        })),
      broadcast: (bytes) => {
        for (const to of this.#handlers.keys()) if (to !== id) send(to, bytes);
      },
      send,
      stop: async (): Promise<void> => void this.#handlers.delete(id),
      stats: (): BusStats => ({ overflows: 0, refusals: 0, bytesSent: 0, bytesReceived: 0 }),
    };
  }
}
