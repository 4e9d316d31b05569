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
  readonly #dismissClients: () => void;
  readonly #retries = new Set<() => void>();

  /** Calls `dismissClients` at each check while the node is isolated. Without `canServe`, no checks run. */
  constructor(
    canServe: (() => boolean) | undefined,
    clock: Clock,
    dismissClients: () => void,
    whyStuck?: () => string | undefined,
  ) {
    this.whyStuck = whyStuck ?? (() => undefined);
    this.#dismissClients = dismissClients;
    this.#canServe = canServe ?? (() => true);
    const poll = (): void => {
      // A stuck node keeps its waiting clients, because the leader still serves them, and the node may catch up.
      this.#consecutiveFailures = this.#canServe() || this.whyStuck() ? 0 : this.#consecutiveFailures + 1;
      this.#notifyClients();
    };
    this.stop = canServe ? clock.every(pollIntervalMs, poll) : () => {};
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
    if (this.#isIsolated) this.#dismissClients();
    for (const retry of this.#retries) retry();
    this.#retries.clear();
  }

  /** Calls `retry` once, when the availability changes or at the next check. */
  retryLater(retry: () => void): void {
    this.#retries.add(retry);
  }
}
