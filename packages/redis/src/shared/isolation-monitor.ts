import { type Clock, timeoutScale } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { Availability } from '../node/backup.js';

/** Interval of the check, in milliseconds. */
const pollIntervalMs = 1_000;
/** An election takes less time than this many checks. They are counted, because a long script delays them. */
const maxFailedChecks = 3 * timeoutScale;

/** The reply to health checks, and to questions for other nodes. */
export function cutOffError(reason = 'it reaches no leader or no engine'): RespError {
  return new RespError(`CLUSTERDOWN this node cannot serve, because ${reason}; connect to another node`);
}

/** Notices that this node has lost the rest of its cluster or is stuck, so that its clients should go to another node. */
export class IsolationMonitor {
  readonly #canServe: () => boolean;
  readonly whyStuck: () => string | undefined;
  readonly stop: () => void;
  #failedChecks = 0;
  #availability: Availability = { kind: 'normal' };
  readonly #dismiss: () => void;
  readonly #held = new Set<() => void>();

  /** Without `canServe`, the node is never cut off. `dismiss` is called at each check while it is. */
  constructor(
    canServe: (() => boolean) | undefined,
    clock: Clock,
    dismiss: () => void,
    whyStuck?: () => string | undefined,
  ) {
    this.whyStuck = whyStuck ?? (() => undefined);
    this.#dismiss = dismiss;
    this.#canServe = canServe ?? (() => true);
    const poll = (): void => {
      // A stuck node keeps its waiting clients, because the leader still serves them, and the node may catch up.
      this.#failedChecks = this.#canServe() || this.whyStuck() ? 0 : this.#failedChecks + 1;
      this.#apply();
    };
    this.stop = canServe ? clock.every(pollIntervalMs, poll) : () => {};
  }

  /** False as soon as the node can serve again. */
  get isOn(): boolean {
    return this.#isCutOff || this.whyStuck() !== undefined;
  }

  get #isCutOff(): boolean {
    return this.#availability.reason !== undefined || (this.#failedChecks >= maxFailedChecks && !this.#canServe());
  }

  get availability(): Availability {
    return this.#availability;
  }

  set availability(availability: Availability) {
    this.#availability = availability;
    this.#apply();
  }

  #apply(): void {
    if (this.#isCutOff) this.#dismiss();
    for (const retry of this.#held) retry();
    this.#held.clear();
  }

  /** Calls `retry` once, when the availability changes or at the next check. */
  hold(retry: () => void): void {
    this.#held.add(retry);
  }
}
