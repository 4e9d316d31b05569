import { CacheError } from '../errors.ts';
import { inNextTurn } from '../time/turn.ts';
import { type Bus, type BusHandlers, type BusMember, type BusStats, busProtocol, noStats } from './bus.ts';

/**
 * Connects caches within one process, for tests and experiments. As on a real network, messages arrive in a later turn
 * of the event loop, even with fake timers.
 */
export class MemoryHub {
  readonly #buses = new Map<string, { bus: MemoryBus; handlers: BusHandlers }>();
  /** Members that are separated from the rest by a partition. They still reach each other. */
  readonly #partitioned = new Set<string>();

  /** Returns a transport to pass as a cache's `bus` option. `id` becomes the cache's `peerId`. */
  bus(id: string): Bus {
    return new MemoryBus(this, id);
  }

  /** Moves a member to the other side of a simulated network partition. */
  cut(id: string): void {
    this.#changeMembership(() => this.#partitioned.add(id));
  }

  /** Reconnects a member that was isolated with `cut`. */
  heal(id: string): void {
    this.#changeMembership(() => this.#partitioned.delete(id));
  }

  /** Connects a bus that is starting, and notifies all members. */
  enter(bus: MemoryBus, handlers: BusHandlers): void {
    this.#disconnectDuplicate(bus.id);
    const isFirst = this.#buses.size === 0;
    this.#changeMembership(() => this.#buses.set(bus.id, { bus, handlers }));
    if (isFirst) handlers.alone();
  }

  /** Disconnects a bus that is stopping, unless a newer bus has replaced it. */
  leave(bus: MemoryBus): void {
    if (this.holds(bus)) this.#changeMembership(() => this.#buses.delete(bus.id));
  }

  /** Disconnects the bus that has this ID, if any. As on a real network, the newer node keeps a duplicate ID. */
  #disconnectDuplicate(id: string): void {
    const existing = this.#buses.get(id);
    if (existing === undefined) return;
    this.leave(existing.bus);
    existing.handlers.peers([]);
    existing.handlers.error(
      new CacheError('duplicate-id', `another cache uses the id '${id}'; give each cache a unique id`),
    );
    existing.handlers.alone();
  }

  /** Returns the IDs of the members that this member can reach. */
  others(id: string): string[] {
    if (!this.#buses.has(id)) return [];
    return [...this.#buses.keys()].filter(
      (other) => other !== id && this.#partitioned.has(id) === this.#partitioned.has(other),
    );
  }

  /** Returns whether the bus is started and has not been replaced by a newer bus with the same ID. */
  holds(bus: MemoryBus): boolean {
    return this.#buses.get(bus.id)?.bus === bus;
  }

  /** Delivers a message in a later turn, or drops it if the two members cannot reach each other by then. */
  deliver(from: string, to: string, bytes: Uint8Array): void {
    // Delivered in a later turn, as from a socket. Each receiver gets its own copy.
    inNextTurn(() => {
      if (this.others(to).includes(from)) this.#buses.get(to)?.handlers.message(from, bytes.slice());
    });
  }

  /** Runs `change`, and tells each member which peers it has gained and lost. */
  #changeMembership(change: () => void): void {
    const previousPeersById = new Map([...this.#buses.keys()].map((id) => [id, this.others(id)]));
    change();
    for (const [id, { handlers }] of this.#buses) {
      const previous = previousPeersById.get(id) ?? [];
      const current = this.others(id);
      handlers.peers(current);
      for (const other of current.filter((name) => !previous.includes(name))) {
        handlers.member('member-join', { id: other, address: '' });
        handlers.connected(other);
      }
      for (const other of previous.filter((name) => !current.includes(name)))
        handlers.member('member-failed', { id: other, address: '' });
    }
  }
}

class MemoryBus implements Bus {
  readonly id: string;
  readonly #hub: MemoryHub;

  constructor(hub: MemoryHub, id: string) {
    this.#hub = hub;
    this.id = id;
  }

  get #others(): string[] {
    return this.#hub.holds(this) ? this.#hub.others(this.id) : [];
  }

  async start(handlers: BusHandlers): Promise<void> {
    this.#hub.enter(this, handlers);
  }

  members(): readonly BusMember[] {
    return [this.id, ...this.#others].map((id) => ({ id, address: '', protocol: busProtocol }));
  }

  broadcast(bytes: Uint8Array): void {
    for (const other of this.#others) this.#hub.deliver(this.id, other, bytes);
  }

  send(to: string, bytes: Uint8Array): void {
    if (this.#others.includes(to)) this.#hub.deliver(this.id, to, bytes);
  }

  async stop(): Promise<void> {
    this.#hub.leave(this);
  }

  stats(): BusStats {
    return noStats;
  }
}
