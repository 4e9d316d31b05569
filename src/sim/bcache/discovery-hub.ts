import type { Clock, Random } from '#base';
import { type Bus, type BusHandlers, busProtocol } from '#bcache';

/** One start of a node. */
interface Process {
  readonly id: string;
  readonly address: number;
  readonly handlers: BusHandlers;
  /** Its `peers`, and the addresses of members that have left. */
  readonly known: Set<number>;
  /** The processes that know each other, this process included. They share the set. */
  pool: Set<Process>;
}

/** A node tries the addresses of its peers again after this time. */
const retryMs = 15_000;

/**
 * A model of gossip: a node knows only the pools that it has reached at an address, or that have reached it. An
 * address without a process refuses at once. Messages of a slow address arrive late, in their order.
 */
export class DiscoveryHub {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #running = new Map<number, Process>();
  readonly #slowUntilMs = new Map<number, number>();
  /** Addresses that receive nothing. */
  readonly #deaf = new Set<number>();
  #starts = 0;

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  slow(address: number, forMs: number): void {
    this.#slowUntilMs.set(address, this.#clock.monotonicMs() + forMs);
  }

  /** Messages to an address are lost until the returned function is called. */
  deafen(address: number): () => void {
    this.#deaf.add(address);
    return () => void this.#deaf.delete(address);
  }

  bus(address: number, peers: readonly number[]): Bus {
    const id = `n${address}-${this.#starts++}`;
    let own: Process;
    let stopRetries: () => void;
    let lastAtMs = 0;
    const send = (receivers: readonly Process[], bytes: Uint8Array): void => {
      const nowMs = this.#clock.monotonicMs();
      lastAtMs = Math.max(lastAtMs, nowMs + this.#delayMs(address));
      const copy = bytes.slice();
      this.#clock.after(lastAtMs - nowMs, () => {
        for (const to of receivers)
          if (to.pool.has(own) && !this.#deaf.has(to.address)) to.handlers.message(id, copy.slice());
      });
    };
    return {
      id,
      start: async (handlers) => {
        own = { id, address, handlers, known: new Set(peers), pool: new Set() };
        own.pool.add(own);
        this.#running.set(address, own);
        stopRetries = this.#clock.every(retryMs, () => void this.#search(own, peers));
        void this.#search(own, peers);
      },
      search: () => void this.#search(own, [...own.known]),
      members: () => [own, ...othersOf(own)].map((member) => ({ id: member.id, address: '', protocol: busProtocol })),
      broadcast: (bytes) => send(othersOf(own), bytes),
      send: (to, bytes) =>
        send(
          othersOf(own).filter((other) => other.id === to),
          bytes,
        ),
      stop: async () => {
        stopRetries();
        this.#running.delete(address);
        own.pool.delete(own);
        for (const other of own.pool) {
          other.known.add(address);
          reportPeers(other);
        }
      },
      stats: () => ({ overflows: 0, refusals: 0, bytesSent: 0, bytesReceived: 0 }),
    };
  }

  #delayMs(from: number): number {
    return Math.max(0, (this.#slowUntilMs.get(from) ?? 0) - this.#clock.monotonicMs()) + 1 + this.#random.below(4);
  }

  async #search(own: Process, addresses: readonly number[]): Promise<void> {
    own.handlers.searching?.(true);
    const reach = async (address: number): Promise<void> => {
      await new Promise<void>((resolve) => this.#clock.after(this.#delayMs(address), resolve));
      const other = this.#running.get(address);
      if (other !== undefined && own.pool.has(own) && other.pool !== own.pool) unite(own.pool, other.pool);
    };
    await Promise.all(addresses.filter((address) => this.#running.has(address)).map(reach));
    own.handlers.searching?.(false);
    if (own.pool.size === 1) own.handlers.alone();
  }
}

function othersOf(own: Process): Process[] {
  return [...own.pool].filter((other) => other !== own);
}

function reportPeers(own: Process): void {
  own.handlers.peers(othersOf(own).map(({ id }) => id));
}

function unite(left: ReadonlySet<Process>, right: ReadonlySet<Process>): void {
  const pool = new Set([...left, ...right]);
  for (const member of pool) {
    member.pool = pool;
    reportPeers(member);
    for (const { id } of left.has(member) ? right : left) member.handlers.connected(id);
  }
}
