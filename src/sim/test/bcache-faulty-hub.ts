import { type Bus, type BusHandlers, busProtocol } from '#bcache';
import type { EventTime } from './bcache-event-time.ts';

interface Member {
  readonly handlers: BusHandlers;
  peers: readonly string[];
}

/** How long the other nodes need to notice that a node is killed or cut off. */
const detectionMs = 3_000;

/** Connects caches that can be killed or cut off. The messages between two nodes are delayed, and keep their order. */
export class FaultyHub {
  readonly #time: EventTime;
  readonly #delayMs: () => number;
  readonly #members = new Map<string, Member>();
  #cutOffId: string | undefined;

  constructor(time: EventTime, delayMs: () => number) {
    this.#time = time;
    this.#delayMs = delayMs;
  }

  cut(id: string): void {
    this.#cutOffId = id;
    this.#time.after(detectionMs, () => this.#announce('member-failed'));
  }

  heal(): void {
    this.#cutOffId = undefined;
    this.#announce('member-failed');
  }

  kill(id: string): void {
    this.#members.delete(id);
    this.#time.after(detectionMs, () => this.#announce('member-failed'));
  }

  bus(id: string): Bus {
    const time = this.#time;
    /** When the last message to each node arrives. */
    const arrivals = new Map<string, number>();
    const peers = (): readonly string[] => this.#members.get(id)?.peers ?? [];
    const send = (to: string, bytes: Uint8Array): void => {
      if (!this.#members.has(id) || !this.#reaches(id, to)) return;
      const message = Uint8Array.from(bytes);
      arrivals.set(to, Math.max(arrivals.get(to) ?? 0, time.nowMs + this.#delayMs()));
      time.after(arrivals.get(to)! - time.nowMs, () => this.#members.get(to)?.handlers.message(id, message));
    };
    return {
      id,
      send,
      broadcast: (bytes) => {
        for (const peer of peers()) send(peer, bytes);
      },
      members: () => [id, ...peers()].map((name) => ({ id: name, address: '', protocol: busProtocol })),
      stats: () => ({ overflows: 0, refusals: 0, bytesSent: 0, bytesReceived: 0 }),
      start: async (handlers) => {
        this.#members.set(id, { handlers, peers: [] });
        this.#announce('member-failed');
        if (peers().length === 0) handlers.alone();
      },
      stop: async () => {
        await time.sleep(Math.max(time.nowMs, ...arrivals.values()) + 1 - time.nowMs);
        this.#members.delete(id);
        this.#announce('member-leave');
      },
    };
  }

  #reaches(from: string, to: string): boolean {
    return (from === this.#cutOffId) === (to === this.#cutOffId);
  }

  /** Tells each node whom it can reach. `departure` is the event for the peers that it has lost. */
  #announce(departure: 'member-failed' | 'member-leave'): void {
    for (const [id, member] of this.#members) {
      const { handlers, peers: earlierPeers } = member;
      member.peers = [...this.#members.keys()].filter((other) => other !== id && this.#reaches(id, other));
      handlers.peers(member.peers);
      for (const peer of earlierPeers)
        if (!member.peers.includes(peer)) handlers.member(departure, { id: peer, address: '' });
      for (const peer of member.peers) {
        if (!earlierPeers.includes(peer)) handlers.member('member-join', { id: peer, address: '' });
        handlers.connected(peer);
      }
    }
  }
}
