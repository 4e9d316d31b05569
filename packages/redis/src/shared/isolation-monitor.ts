import { type Clock, timeoutScale } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { Availability } from '../node/backup.js';

/** How often to check whether the node can serve. */
const pollIntervalMs = 1_000;
/**
 * The node is isolated after this many failed checks in a row, which is longer than an election takes. Checks are
 * counted instead of time, because a long script delays them.
 */
const maxFailedChecks = 3 * timeoutScale;
/**
 * Clients are sent away only after this many further checks, so that load balancers have noticed the outage. HAProxy
 * needs up to 4 s with `inter 1s fall 2`, because each failed `redis-check` waits for its timeout.
 */
const balancerChecks = 4;
/** A client that still connects this long after the node has stopped serving is assumed to have no other node. */
const maxReroutingMs = 30_000;

export interface IsolationOptions {
  /** Without this, no checks run. */
  readonly canServe?: (() => boolean) | undefined;
  readonly whyStuck?: (() => string | undefined) | undefined;
  /** Whether other nodes can probably serve. Called at each check while this node is isolated or stuck. */
  readonly pollLocalOutage?: (() => boolean) | undefined;
  /** Called at each check while the node is isolated. */
  readonly onIsolated: () => void;
  /** Called at each check while `isServedElsewhere` can be true. */
  readonly onLocalOutage: () => void;
  readonly clock: Clock;
}

/** The error that an isolated node returns for health checks and for requests about other nodes. */
export function isolatedError(reason = 'it cannot reach a leader or its engine'): RespError {
  return new RespError(`CLUSTERDOWN this node cannot serve requests because ${reason}; connect to another node`);
}

/**
 * Detects when this node is cut off from its cluster or stuck, so that clients can be sent to another node. Also holds
 * the node's `Availability`, and wakes the connections that wait for it to change.
 */
export class IsolationMonitor {
  readonly #canServe: () => boolean;
  /** Returns why the node cannot serve despite having a leader, or undefined if it is not stuck. */
  readonly whyStuck: () => string | undefined;
  /** Stops the periodic checks. */
  readonly stop: () => void;
  #consecutiveFailures = 0;
  /** If this has a `reason`, the node counts as isolated regardless of the checks. */
  #availability: Availability = { kind: 'normal' };
  readonly #options: IsolationOptions;
  readonly #retries = new Set<() => void>();
  /** The time of the last check at which the node could serve. */
  #lastServedAtMs = Number.NEGATIVE_INFINITY;
  /** The number of consecutive checks at which the node was isolated or stuck. */
  #outageChecks = 0;
  #isOutageLocal = false;

  constructor(options: IsolationOptions) {
    const { canServe, whyStuck, clock } = options;
    this.#options = options;
    this.whyStuck = whyStuck ?? (() => undefined);
    this.#canServe = canServe ?? (() => true);
    this.stop = canServe ? clock.every(pollIntervalMs, () => this.#check()) : () => {};
  }

  #check(): void {
    const { pollLocalOutage, onLocalOutage, clock } = this.#options;
    const canServe = this.#canServe();
    if (canServe) this.#lastServedAtMs = clock.monotonicMs();
    // A stuck node keeps its waiting clients, because the leader still serves them, and the node may catch up.
    this.#consecutiveFailures = canServe || this.whyStuck() ? 0 : this.#consecutiveFailures + 1;
    this.#outageChecks = this.isIsolatedOrStuck ? this.#outageChecks + 1 : 0;
    // The first calls only gather the responses of the other nodes.
    this.#isOutageLocal = this.#outageChecks > 0 && pollLocalOutage?.() === true && this.#outageChecks > balancerChecks;
    if (this.#isOutageLocal) onLocalOutage();
    this.#notifyClients();
  }

  /** Whether a command of the client has failed in the current outage. */
  hasFailed({ failedAtMs }: { failedAtMs: number }): boolean {
    return failedAtMs > this.#lastServedAtMs && !this.#canServe();
  }

  /** Whether the client `hasFailed`, and a new connection would reach a better node. */
  isServedElsewhere(client: { connectedAtMs: number; failedAtMs: number }): boolean {
    return (
      this.#isOutageLocal && this.hasFailed(client) && client.connectedAtMs < this.#lastServedAtMs + maxReroutingMs
    );
  }

  /** Whether the node is isolated or stuck. Becomes false as soon as it can serve again. */
  get isIsolatedOrStuck(): boolean {
    return this.#isIsolated || this.whyStuck() !== undefined;
  }

  get #isIsolated(): boolean {
    return (
      this.#availability.reason !== undefined || (this.#consecutiveFailures >= maxFailedChecks && !this.#canServe())
    );
  }

  get availability(): Availability {
    return this.#availability;
  }

  /** Applies a change: dismisses the clients if the node is now isolated, and runs the `retryLater` callbacks. */
  setAvailability(availability: Availability): void {
    this.#availability = availability;
    this.#notifyClients();
  }

  #notifyClients(): void {
    if (this.#isIsolated) this.#options.onIsolated();
    for (const retry of this.#retries) retry();
    this.#retries.clear();
  }

  /** Calls `retry` once, when the availability changes or at the next check. */
  retryLater(retry: () => void): void {
    this.#retries.add(retry);
  }
}
