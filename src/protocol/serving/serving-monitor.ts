import { type Clock, callAt, timeoutScale } from '#base';
import type { RequestOptions } from '../command-handler.ts';
import { DcacheError } from '../errors.ts';
import { RespError } from '../resp/reply.ts';
import { type Admission, admission, type Patience, type RequestKind } from './admission.ts';
import { RequestWait, type RequestWaitOptions } from './request-wait.ts';
import {
  type Availability,
  type ServingFacts,
  type ServingRules,
  type ServingSources,
  type ServingState,
  servingRules,
  servingState,
} from './serving-state.ts';

/** Outages are measured in ticks instead of time, so that a pause or a long script does not count. */
const tickMs = 1_000;
/** The first tick after the loss of the leader comes earlier, because detecting the loss has taken at least this long. */
const firstTickMs = 500;
/** An election takes fewer ticks than this. */
const maxLeaderlessTicks = 3 * timeoutScale;
/**
 * A client that cannot retry safely is sent away only after this many further ticks, so that load balancers have noticed
 * the outage. HAProxy needs up to 4 s with `inter 1s fall 2`, because each failed `redis-check` waits for its timeout.
 */
const balancerTicks = 4;
/** A client that still connects this long after the node has stopped serving is assumed to have no other node. */
const maxReroutingMs = 30_000;

/**
 * Keeps the facts for `servingState` and `admission`, and tells the protocols when to ask again. It is the only place
 * that measures how long a node has been unable to serve.
 */
export class ServingMonitor {
  readonly #clock: Clock;
  readonly #facts: ServingFacts;
  readonly #listeners = new Set<() => void>();
  #isLeaving = false;
  #wasReady = false;
  /** Resolves when the waiting requests should ask again. All share one promise, which keeps them in order. */
  #endOfWait: PromiseWithResolvers<void> | undefined;
  #cancelStartTimer: (() => void) | undefined;
  #cancelTimer: (() => void) | undefined;
  /** The number of consecutive ticks in which the node was not serving, had no usable leader, or was down. */
  #ticks = { unserved: 0, leaderless: 0, down: 0 };
  #wasServing = false;
  #lastServedAtMs = Number.NEGATIVE_INFINITY;
  #isOutageLocal = false;
  #endCount = 0;

  /** Without any sources, the node always serves. */
  constructor({ clock, ...sources }: { clock: Clock; phase?: 'starting' | 'open' } & Partial<ServingSources>) {
    this.#clock = clock;
    this.#facts = {
      phase: 'open',
      expectsToOpen: false,
      closeReason: undefined,
      availability: { kind: 'normal' },
      isLeaderOverdue: false,
      isLoading: () => this.isLoading,
      isCaughtUp: () => true,
      hasLeader: () => true,
      ...sources,
    };
  }

  /** See `admission`. If a `request` must wait, call this again after `endOfWait`. */
  admit(kind: RequestKind, patience: Patience): Admission {
    return admission(this.#facts, kind, patience);
  }

  /** Throws a `DcacheError` or a `RespError` unless a request can run without waiting. */
  check(kind: RequestKind): void {
    const verdict = this.admit(kind, 'none');
    if (typeof verdict === 'string') return;
    const { code, message } = verdict;
    throw code === 'LOADING' || code === 'CLUSTERDOWN'
      ? new RespError(`${code} ${message}`)
      : new DcacheError(code, message);
  }

  endOfWait(): Promise<void> {
    this.#endOfWait ??= Promise.withResolvers();
    return this.#endOfWait.promise;
  }

  /** Makes the time that a request waits for the start count towards its timeout. */
  withWaitStart<Options extends RequestOptions>(options: Options | undefined): Options | undefined {
    if (!this.#facts.expectsToOpen) return options;
    return { sinceMs: this.#clock.monotonicMs(), ...options } as Options;
  }

  createRequestWait(options: RequestWaitOptions): RequestWait {
    return new RequestWait(this, this.#facts, options);
  }

  get phase(): ServingFacts['phase'] {
    return this.#facts.phase;
  }

  get state(): ServingState {
    return servingState(this.#facts);
  }

  get rules(): ServingRules {
    return servingRules[this.state];
  }

  /** Whether the node has stopped applying writes in time. Unlike the state `stuck`, also while it is fenced or stopped. */
  get isStuck(): boolean {
    return this.#facts.whyStuck?.() !== undefined;
  }

  /** Why the state is `fenced`. Undefined in the other states. */
  get whyFenced(): string | undefined {
    return this.#facts.availability.reason;
  }

  /** Whether the node is about to stop. It is then no longer ready, although it may still serve. */
  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /** Returns whether load balancers should send clients to this node. The first positive result ends `LOADING`. */
  checkReady(): boolean {
    if (this.state !== 'serving' || this.#isLeaving || !this.#facts.isCaughtUp()) return false;
    if (this.#wasReady) return true;
    this.#wasReady = true;
    this.#notify();
    return true;
  }

  /** Whether the node has never been ready. */
  get isLoading(): boolean {
    return !this.#wasReady && !this.checkReady();
  }

  /** Whether a failed PUBLISH reports no receivers. Libraries do not await it, so an error would crash the application. */
  get hidesLostMessages(): boolean {
    return this.#facts.checkTransient !== undefined;
  }

  /**
   * Whether this embedded node has handed its data to an instance that it cannot join. Its application may next be
   * stopped or resume serving, so commands fail instead of waiting. Pub/sub commands succeed, but deliver nothing.
   */
  get dropsMessages(): boolean {
    return this.hidesLostMessages && this.#facts.availability.kind === 'unavailable';
  }

  /** Whether an embedded node has rejected a request because of a temporary outage, so that a retry would succeed. */
  isRejectionTransient(isLoadingError: boolean): boolean {
    const { availability, checkTransient } = this.#facts;
    if (availability.kind === 'unavailable' || !checkTransient) return false;
    // Another process may take over from a node that has stopped.
    if (this.state === 'stopped') return true;
    // A healthy node replies `LOADING` deliberately, during a handover or when the backup lag exceeds its limit.
    return checkTransient() && (availability.kind !== 'normal' || !isLoadingError);
  }

  /** Whether an embedded node's requests wait regardless of their timeout. Undefined leaves the decision to the timeout. */
  keepsWaiting(): boolean | undefined {
    const facts = this.#facts;
    if (!facts.checkTransient) return undefined;
    // A node that is being replaced or stopped will never find a leader.
    if (facts.phase === 'closed') return false;
    return facts.checkTransient() ? true : undefined;
  }

  /**
   * Whether this node is down while other nodes serve, so that clients should move. Set `failsFast` for a client that
   * can retry on another node. Other clients stay a few seconds longer.
   */
  isServedElsewhere(failsFast: boolean): boolean {
    return this.#isOutageLocal && (failsFast || this.#ticks.down > balancerTicks) && this.rules.isDown;
  }

  /**
   * Fails the requests that are now waiting for a leader, because a connection can only close after its replies. Later
   * requests wait again, because immediate errors would keep clients from timing out and moving to another node.
   */
  endWaits(): void {
    this.#endCount++;
  }

  /** The number of calls to `endWaits` in the current outage. */
  get endCount(): number {
    return this.#endCount;
  }

  /**
   * The minimum age of a connection that is closed after a failed request, so that its client moves to another node.
   * Infinite unless `isServedElsewhere`.
   */
  minDismissedAgeMs(failsFast: boolean): number {
    if (!this.isServedElsewhere(failsFast)) return Number.POSITIVE_INFINITY;
    return this.#clock.monotonicMs() - this.#lastServedAtMs - maxReroutingMs;
  }

  /** Whether the node has been unable to serve ever since this time. */
  isUnservedSince(atMs: number): boolean {
    return atMs > this.#lastServedAtMs && this.state !== 'serving';
  }

  /** Calls `listener` at each tick, and whenever the state may have changed. Returns a function that removes it. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Resolves when the listeners are next called, or at the monotonic time `untilMs`. */
  waitForChange(untilMs: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        cancelTimer();
        this.#listeners.delete(done);
        resolve();
      };
      const cancelTimer = callAt(this.#clock, untilMs, done);
      this.#listeners.add(done);
    });
  }

  start(): void {
    this.#cancelTimer ??= this.#clock.every(tickMs, () => this.#tick());
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /** Makes requests wait for `open`, but rejects them again if that takes longer than `maxMs`. */
  expectToOpen(maxMs: number): void {
    if (this.phase !== 'starting') return;
    this.#facts.expectsToOpen = true;
    this.#cancelStartTimer = this.#clock.after(maxMs, () => this.#enter('starting'));
  }

  /** Starts accepting requests, unless the node has been closed. */
  open(): void {
    if (this.phase === 'starting') this.#enter('open');
  }

  /** Begins the shutdown. Requests still run until `close`. */
  leave(): void {
    this.#isLeaving = true;
  }

  /** Rejects all further requests with the `reason` from the first call. Pending requests continue. */
  close(reason = 'this node is stopping; try another node'): void {
    this.#facts.closeReason ??= reason;
    this.#enter('closed');
  }

  #enter(phase: ServingFacts['phase']): void {
    this.#cancelStartTimer?.();
    this.#facts.phase = phase;
    this.#facts.expectsToOpen = false;
    this.update();
  }

  setAvailability(next: Availability): void {
    const { kind, reason, lease } = this.#facts.availability;
    if (next.kind === kind && next.reason === reason && next.lease === lease) return;
    this.#facts.availability = next;
    this.update();
  }

  /** Call when the leader has changed. */
  update(): void {
    // A request that waits for the start keeps waiting if the backup fences the node, because that may pass in time.
    if (!this.#facts.expectsToOpen && this.admit('request', 'election') !== 'wait') {
      this.#endOfWait?.resolve();
      this.#endOfWait = undefined;
    }
    const wasServing = this.#wasServing;
    if (wasServing) this.#lastServedAtMs = this.#clock.monotonicMs();
    this.#observe();
    if (wasServing && !this.#facts.hasLeader() && this.#cancelTimer) this.#tickAfter(firstTickMs);
    this.#notify();
  }

  /** Times the ticks from the loss of the leader. Periodic timers are aligned with others, and would vary by a tick. */
  #tickAfter(delayMs: number): void {
    this.stop();
    this.#cancelTimer = this.#clock.after(delayMs, () => {
      this.#cancelTimer = undefined;
      if (this.#facts.hasLeader()) this.start();
      else this.#tickAfter(tickMs);
      this.#tick();
    });
  }

  /** Ends the outage if the node is serving. */
  #observe(): void {
    this.#wasServing = this.state === 'serving';
    if (!this.#wasServing) return;
    this.#lastServedAtMs = this.#clock.monotonicMs();
    this.#ticks = { unserved: 0, leaderless: 0, down: 0 };
    this.#facts.isLeaderOverdue = false;
    this.#isOutageLocal = false;
    this.#endCount = 0;
  }

  #tick(): void {
    this.#observe();
    if (!this.#wasServing) {
      const ticks = this.#ticks;
      const facts = this.#facts;
      ticks.unserved++;
      ticks.leaderless = facts.hasLeader() && this.state !== 'fenced' ? 0 : ticks.leaderless + 1;
      facts.isLeaderOverdue = ticks.leaderless >= maxLeaderlessTicks;
      ticks.down = this.rules.isDown ? ticks.down + 1 : 0;
      // The first calls only gather the responses of the other nodes.
      this.#isOutageLocal =
        !facts.checkTransient && facts.pollLocalOutage?.(ticks.unserved, this.#retractLocalOutage) === true;
    }
    this.#notify();
  }

  readonly #retractLocalOutage = (): void => {
    this.#isOutageLocal = false;
  };

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
