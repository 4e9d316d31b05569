import { setMaxListeners } from 'node:events';
import { type Clock, type Random, untilAborted } from '#base';
import { type JoinReason, joinError, SerfError } from './errors.ts';

/** Options of `Serf.seek`. */
export interface SeekOptions {
  /** Whether to search again when the member at an address has left or failed. Default true. */
  readonly again?: boolean;
  /** Joins a node only if `poolRule` accepts it. Use it for addresses that may have been reused. Default false. */
  readonly checksPool?: boolean | undefined;
  /** Timeout for one attempt. Default 2000 ms. */
  readonly tryMs?: number;
  /** Timeout for an attempt whose connection was accepted, or during which this process stalled. Default: `tryMs`. */
  readonly slowMs?: number;
  /** Time before the second attempt. Each interval is randomly shortened by up to half. Default 1000 ms. */
  readonly firstWaitMs?: number;
  /** The interval doubles up to this maximum. Default 15 000 ms. */
  readonly lastWaitMs?: number;
  /**
   * Use this for addresses that can lead to any node, such as a load balancer or a Kubernetes Service. An address that
   * led to this member itself is retried until another member responds. An address that does not belong to a known
   * member is retried at this interval, because there may be two pools behind it. By default, neither is retried.
   */
  readonly repeatMs?: number;
  /** Called when the first attempt has ended for every address. */
  readonly onAllTried?: () => void;
  /** Called when an address does not respond, once for each new error. */
  readonly onFault?: (address: string, fault: string, reason?: JoinReason) => void;
  /** Called after each successful attempt: a member responded, is already known as alive, or is this member itself. */
  readonly onFound?: (address: string, who: 'other' | 'self') => void;
  /** Called after each attempt that has not failed. For a host name, one responding endpoint is not enough. */
  readonly onReached?: (address: string) => void;
}

export interface SeekerOptions extends SeekOptions {
  /** Addresses of other nodes, `host:port` or `host`. */
  readonly addresses: readonly string[];
  /** Resolves an address to at least one endpoint `ip:port`, or rejects. */
  readonly resolve: (address: string) => Promise<readonly string[]>;
  /**
   * Exchanges member lists with the node at an endpoint. Resolves with `'self'` if this member is still alone
   * afterwards, which means that the endpoint leads back to it. Rejects if no node responds.
   */
  readonly join: (endpoint: string, signal: AbortSignal, onConnect: () => void) => Promise<unknown>;
  readonly isSelf: (endpoint: string) => boolean;
  /** Whether another live member is at this endpoint. */
  readonly isMember: (endpoint: string) => boolean;
  /** Called when the search is stopped. */
  readonly onStop: () => void;
  readonly clock: Clock;
  readonly random: Random;
}

/** The search state of one configured address. */
interface Target {
  readonly address: string;
  endpoints: readonly string[];
  state: 'trying' | 'waiting' | 'reached';
  /** The backoff delay before the next retry. */
  waitMs: number;
  /** Endpoints whose member left or failed. Retried until it is alive again, as a leaving member still responds. */
  readonly lostEndpoints: Set<string>;
  /** Whether the last attempt led only to this member. */
  ledOnlyToSelf: boolean;
  /** The last error passed to `onFault`, so that it is not repeated. Empty if there was none since the last success. */
  lastFault: string;
  /** Cancels the running or scheduled attempt. */
  cancel: () => void;
}

const defaults = {
  again: true,
  checksPool: false,
  repeatMs: Number.POSITIVE_INFINITY,
  tryMs: 2_000,
  // Any value up to `tryMs` means that the timeout is never extended.
  slowMs: 0,
  firstWaitMs: 1_000,
  lastWaitMs: 15_000,
} as const;

/**
 * Searches for the members at given addresses, until each has responded or is known to be alive. Searches again when a
 * member is gone. Created by `Serf.seek`.
 *
 * Each address is independent, even if another one has responded or another member has joined. Otherwise, nodes that
 * start at the same time could form two separate pools: each finds that its first address is not listening yet, is then
 * found by a third node, and stops its search.
 */
export class Seeker {
  readonly #options: SeekerOptions & Required<SeekOptions>;
  readonly #targets: readonly Target[];
  #isStopped = false;
  /** Resolves `start()` as soon as another member has been joined. */
  #onJoined: () => void = () => {};

  constructor(options: SeekerOptions) {
    const ignore = (): void => {};
    const listeners = { onFault: ignore, onFound: ignore, onReached: ignore, onAllTried: ignore };
    this.#options = { ...defaults, ...listeners, ...options };
    this.#targets = [...new Set(options.addresses)].map((address) => ({
      address,
      endpoints: [],
      state: 'waiting',
      waitMs: this.#options.firstWaitMs,
      lostEndpoints: new Set(),
      ledOnlyToSelf: false,
      lastFault: '',
      cancel: () => {},
    }));
  }

  /**
   * Tries all addresses. Resolves with an empty list as soon as another member has been joined. Otherwise, resolves
   * once every address has been tried, with the errors of those that failed. Never rejects.
   */
  start(): Promise<readonly string[]> {
    return new Promise((resolve) => {
      this.#onJoined = () => resolve([]);
      void Promise.all(this.#targets.map((target) => this.#attemptJoin(target))).then((faults) => {
        resolve(faults.filter((fault) => fault !== undefined));
        this.#options.onAllTried();
      });
    });
  }

  /** The endpoints to which an address last resolved. */
  endpointsOf(address: string): readonly string[] {
    return this.#targets.find((target) => target.address === address)?.endpoints ?? [];
  }

  /** Resumes the search for an endpoint whose member has left or failed, unless `again` is false. */
  lost(endpoint: string): void {
    if (!this.#options.again) return;
    for (const target of this.#targets) {
      if (!target.endpoints.includes(endpoint)) continue;
      target.lostEndpoints.add(endpoint);
      if (target.state !== 'reached') continue;
      // The retry replaces the periodic attempt, if one is scheduled.
      target.cancel();
      this.#scheduleRetry(target);
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const { cancel } of this.#targets) cancel();
    this.#options.onStop();
  }

  get #isRepeatEnabled(): boolean {
    return this.#options.repeatMs !== Number.POSITIVE_INFINITY;
  }

  /** Tries once to join a target, and schedules any further attempt. Returns the error message if it failed. */
  async #attemptJoin(target: Target): Promise<string | undefined> {
    target.state = 'trying';
    const { isSelf, isMember, onFault } = this.#options;
    const abort = new AbortController();
    // Each endpoint of a name adds listeners.
    setMaxListeners(0, abort.signal);
    const connectedEndpoints = new Set<string>();
    const cancelTimeout = this.#startTimeout(target, abort, connectedEndpoints);
    target.cancel = () => {
      cancelTimeout();
      abort.abort(new Error('peer discovery was stopped'));
    };
    const error = await this.#joinEndpoints(target, abort.signal, connectedEndpoints);
    const fault = error?.message;
    cancelTimeout();
    if (this.#isStopped) return fault;
    if (fault === undefined) {
      target.state = 'reached';
      target.cancel = () => {};
      target.lastFault = '';
      const isStillLost = (endpoint: string): boolean =>
        target.lostEndpoints.has(endpoint) && !isSelf(endpoint) && !isMember(endpoint);
      if (target.endpoints.some(isStillLost)) this.#scheduleRetry(target);
      else {
        target.lostEndpoints.clear();
        this.#scheduleRepeat(target);
      }
      this.#options.onReached(target.address);
      return undefined;
    }
    target.ledOnlyToSelf = false;
    // Schedule the next attempt before reporting the error, because a listener may stop the search.
    this.#scheduleRetry(target);
    if (target.lastFault !== fault) onFault(target.address, fault, error?.reason);
    target.lastFault = fault;
    return fault;
  }

  /**
   * Aborts an attempt at its time limit. `connectedEndpoints` contains the endpoints that accepted the connection but
   * have not replied. Returns a function that cancels the timeout.
   */
  #startTimeout({ address }: Target, abort: AbortController, connectedEndpoints: ReadonlySet<string>): () => void {
    const { clock, tryMs, slowMs } = this.#options;
    // Waits for one more `tryMs`. `totalMs` is how long the attempt will have run by then.
    const wait = (totalMs: number): (() => void) => {
      // A timer that fires more than 10% late indicates that this process stalled.
      const stalledAtMs = clock.monotonicMs() + tryMs * 1.1;
      return clock.after(tryMs, () => {
        const isSlow = connectedEndpoints.size > 0 || clock.monotonicMs() > stalledAtMs;
        if (isSlow && totalMs < slowMs) cancel = wait(totalMs + tryMs);
        else
          abort.abort(
            new SerfError('timeout', `${address} did not respond within ${totalMs} ms`, { reason: 'no-answer' }),
          );
      });
    };
    let cancel = wait(tryMs);
    return () => cancel();
  }

  /**
   * Called when an address was reached. Schedules another attempt if the address may lead to another member next time.
   */
  #scheduleRepeat(target: Target): void {
    const { repeatMs, firstWaitMs, isSelf, isMember } = this.#options;
    if (target.ledOnlyToSelf && this.#isRepeatEnabled) {
      this.#scheduleRetry(target);
      return;
    }
    target.waitMs = firstWaitMs;
    if (!this.#isRepeatEnabled) return;
    const areAllKnown = target.endpoints.every((endpoint) => isSelf(endpoint) || isMember(endpoint));
    if (!areAllKnown) this.#scheduleAttempt(target, repeatMs);
  }

  #scheduleRetry(target: Target): void {
    if (this.#isStopped) return;
    const { lastWaitMs, repeatMs } = this.#options;
    target.state = 'waiting';
    // Back off as far as `repeatMs` if the address led to this member, because nodes often list their own address.
    const maxMs = target.ledOnlyToSelf && this.#isRepeatEnabled ? repeatMs : lastWaitMs;
    const waitMs = Math.min(maxMs, target.waitMs);
    this.#scheduleAttempt(target, waitMs);
    target.waitMs = waitMs * 2;
  }

  /** Schedules an attempt after 50% to 100% of `maxDelayMs`, so that nodes do not retry in lockstep. */
  #scheduleAttempt(target: Target, maxDelayMs: number): void {
    const { clock, random } = this.#options;
    target.cancel = clock.after(maxDelayMs * (0.5 + random.next() / 2), () => void this.#attemptJoin(target));
  }

  /** Resolves a target and joins each endpoint that is not yet a member. Returns the error if it was not reached. */
  async #joinEndpoints(
    target: Target,
    signal: AbortSignal,
    connectedEndpoints: Set<string>,
  ): Promise<SerfError | undefined> {
    const { resolve } = this.#options;
    try {
      // Resolve the name again, because it may have another address now.
      target.endpoints = await untilAborted(resolve(target.address), signal);
      // `#joinEndpoint` clears this when it finds another member.
      target.ledOnlyToSelf = true;
      const faults = await Promise.all(
        target.endpoints.map((endpoint) => this.#joinEndpoint(target, endpoint, signal, connectedEndpoints)),
      );
      return isReached(target.endpoints, faults) ? undefined : joinError(faults.filter((fault) => fault !== undefined));
    } catch (error) {
      return joinError([error as Error]);
    }
  }

  /** Joins the node at an endpoint unless it is already known, and reports it to `onFound`. Returns any join error. */
  async #joinEndpoint(
    target: Target,
    endpoint: string,
    signal: AbortSignal,
    connectedEndpoints: Set<string>,
  ): Promise<Error | undefined> {
    const { join, isSelf, isMember, onFound } = this.#options;
    let responder: 'self' | 'other' = isSelf(endpoint) ? 'self' : 'other';
    if (responder === 'other' && !isMember(endpoint)) {
      try {
        const joinPromise = join(endpoint, signal, () => connectedEndpoints.add(endpoint));
        const result = await untilAborted(joinPromise, signal);
        if (result === 'self' && this.#isRepeatEnabled) responder = 'self';
      } catch (error) {
        return error as Error;
      } finally {
        connectedEndpoints.delete(endpoint);
      }
      if (responder === 'other') this.#onJoined();
    }
    if (responder === 'other') target.ledOnlyToSelf = false;
    if (!this.#isStopped) onFound(target.address, responder);
    return undefined;
  }
}

/**
 * Whether all endpoints of at least one address family responded. A name may resolve to many nodes, which must all be
 * reached, or to one node's IPv4 and IPv6 addresses, either of which is enough. `faults[i]` is the error of
 * `endpoints[i]`, or undefined if it responded.
 */
function isReached(endpoints: readonly string[], faults: readonly (Error | undefined)[]): boolean {
  const isV6 = (endpoint: string): boolean => endpoint.startsWith('[');
  const v6Faults = faults.filter((_, i) => isV6(endpoints[i]!));
  const v4Faults = faults.filter((_, i) => !isV6(endpoints[i]!));
  return [v6Faults, v4Faults].some(
    (familyFaults) => familyFaults.length > 0 && familyFaults.every((fault) => fault === undefined),
  );
}
