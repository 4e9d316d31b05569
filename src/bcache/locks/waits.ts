import type { Flight } from './flight.ts';
import { type Probe, type WaitedLock, type Waiter, type WaitMessage, WaitType } from './wait-message.ts';

export interface DeadlockDetectorOptions {
  readonly node: string;
  readonly send: (to: string, message: WaitMessage) => void;
  /** The node that holds a lock which this node coordinates. */
  readonly holderOf: (lock: WaitedLock) => string | undefined;
}

/** A pending lock request. */
export interface LockRequest extends WaitedLock {
  /** The coordinator of the key. */
  readonly owner: string;
  /** Cancels the wait to break a deadlock. */
  readonly giveUp: () => void;
}

interface Request extends LockRequest {
  readonly id: number;
  /** The number of probes sent for this request. */
  round: number;
}

const maxForwardedProbes = 10_000;

/**
 * Detects deadlocks between fillers and updaters on different nodes, and breaks them by cancelling one wait. Example:
 *
 * 1. Node a fills x, and its filler asks for y. Node b fills y, and its filler asks for x.
 * 2. a asks the coordinator of y, and sends a probe after this request. The coordinator passes the probe to b, which
 *    holds y.
 * 3. On b, the filler of y waits for x. So b passes the probe to the coordinator of x, which passes it to a.
 * 4. On a, the filler of x waits for the request at which the probe began: there is a cycle. One request in the cycle
 *    gives up: a fill if there is one, because its node can run the filler itself.
 *
 * (Chandy, Misra, Haas: Distributed Deadlock Detection, ACM TOCS 1983)
 */
export class DeadlockDetector {
  readonly #options: DeadlockDetectorOptions;
  readonly #requests = new Map<number, Request>();
  /** This node's flights (running fills and updates) that hold a lock, by lock name. */
  readonly #holders = new Map<string, Flight>();
  /** Probes that this node has forwarded. Each is forwarded only once per request. */
  readonly #forwardedProbes = new Set<string>();
  #nextId = 1;

  constructor(options: DeadlockDetectorOptions) {
    this.#options = options;
  }

  /** Records that a flight is waiting for a lock. Call the returned function when the wait ends. */
  beginWait(flight: Flight, lockRequest: LockRequest): () => void {
    const request = { ...lockRequest, id: this.#nextId++, round: 0 };
    this.#requests.set(request.id, request);
    const probe = (): void => this.#probe(request);
    flight.blocked = { id: request.id, probe };
    // A cycle is possible only if another flight is waiting for this one.
    if (flight.hasDependents) probe();
    return () => {
      this.#requests.delete(request.id);
      flight.blocked = undefined;
    };
  }

  /** Records that a flight holds a lock. Call the returned function when it releases the lock. */
  beginHold(flight: Flight, lock: WaitedLock): () => void {
    const name = nameOf(lock);
    this.#holders.set(name, flight);
    return () => {
      if (this.#holders.get(name) === flight) this.#holders.delete(name);
    };
  }

  holder(lock: WaitedLock): Flight | undefined {
    return this.#holders.get(nameOf(lock));
  }

  /** Handles a message. As a key's coordinator, this node passes a probe on to the holder of the lock. */
  step(message: WaitMessage): void {
    if (message.type === WaitType.yield) this.#requests.get(message.id)?.giveUp();
    else if (message.isForHolder) this.#passFromHolder(message);
    else {
      const holder = this.#options.holderOf(message);
      if (holder !== undefined) this.#send(holder, { ...message, isForHolder: true });
    }
  }

  #probe(request: Request): void {
    const { id, isFill, space, key, owner } = request;
    const from = { node: this.#options.node, id, isFill };
    const round = ++request.round;
    this.#send(owner, { type: WaitType.probe, isFill, space, key, from, round, victim: from, isForHolder: false });
  }

  /** Handles a probe for a lock that this node holds, by forwarding it to every lock that the holder is waiting for. */
  #passFromHolder(probe: Probe): void {
    const { node } = this.#options;
    const { from, victim } = probe;
    const awaitedRequestIds = [...(this.holder(probe)?.pendingLockRequests() ?? [])].map(({ id }) => id);
    // The probe has returned to the request that started it, so there is a cycle.
    if (from.node === node && awaitedRequestIds.includes(from.id)) {
      this.#send(victim.node, { type: WaitType.yield, id: victim.id });
      return;
    }
    for (const id of awaitedRequestIds) {
      const request = this.#requests.get(id);
      if (request === undefined || !this.#markForwarded(probe, id)) continue;
      const { owner, isFill, space, key } = request;
      const nextVictim = chooseVictim(victim, { node, id, isFill });
      this.#send(owner, { ...probe, isFill, space, key, victim: nextVictim, isForHolder: false });
    }
  }

  /** Records that a probe is being forwarded for the request `id`. Returns false if it already was. */
  #markForwarded({ from, round }: Probe, id: number): boolean {
    const name = `${id} ${round} ${from.id} ${from.node}`;
    if (this.#forwardedProbes.has(name)) return false;
    if (this.#forwardedProbes.size >= maxForwardedProbes) this.#forwardedProbes.clear();
    this.#forwardedProbes.add(name);
    return true;
  }

  #send(to: string, message: WaitMessage): void {
    if (to === this.#options.node) this.step(message);
    else this.#options.send(to, message);
  }
}

/** Chooses which of two requests gives up. The choice is deterministic, so all nodes in a cycle agree. */
function chooseVictim(a: Waiter, b: Waiter): Waiter {
  if (a.isFill !== b.isFill) return a.isFill ? a : b;
  if (a.node !== b.node) return a.node > b.node ? a : b;
  return a.id > b.id ? a : b;
}

function nameOf({ isFill, space, key }: WaitedLock): string {
  return `${isFill ? 'fill' : 'update'}\0${space}\0${key}`;
}
