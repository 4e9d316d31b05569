import { type Clock, callAt, timeoutScale } from '#base';
import {
  type Availability,
  type ServingFacts,
  type ServingRules,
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

/** Where the monitor gets its facts. Without them, the node always serves. */
export interface ServingSources {
  readonly clock: Clock;
  readonly phase?: () => ServingFacts['phase'];
  readonly hasLeader?: () => boolean;
  readonly whyStuck?: () => string | undefined;
  /** Whether other nodes can probably serve. Called at each tick in which this node cannot, with their number. */
  readonly pollLocalOutage?: (ticks: number) => boolean;
  /** Defined for an embedded node. Returns whether it has recently lost or changed its leader, and expects to serve. */
  readonly checkTransient?: (() => boolean) | undefined;
}

/**
 * Collects the facts for `servingState`, and tells the protocols when to look at the state again. It is the only place
 * that measures how long a node has been unable to serve.
 */
export class ServingMonitor implements ServingFacts {
  readonly #sources: ServingSources;
  readonly #listeners = new Set<() => void>();
  #availability: Availability = { kind: 'normal' };
  #cancelTimer: (() => void) | undefined;
  /** The number of consecutive ticks in which the node was not serving, had no usable leader, or was down. */
  #ticks = { unserved: 0, leaderless: 0, down: 0 };
  #wasServing = false;
  #lastServedAtMs = Number.NEGATIVE_INFINITY;
  #isOutageLocal = false;
  #endCount = 0;

  constructor(sources: ServingSources) {
    this.#sources = sources;
  }

  get phase(): ServingFacts['phase'] {
    return this.#sources.phase?.() ?? 'open';
  }

  get availability(): Availability {
    return this.#availability;
  }

  get stuckReason(): string | undefined {
    return this.#sources.whyStuck?.();
  }

  get hasLeader(): boolean {
    return this.#sources.hasLeader?.() ?? true;
  }

  get isLeaderOverdue(): boolean {
    return this.#ticks.leaderless >= maxLeaderlessTicks;
  }

  /** The current state. Cheap enough to read for each request. */
  get state(): ServingState {
    return servingState(this);
  }

  get rules(): ServingRules {
    return servingRules[this.state];
  }

  /** Whether the node's only client is the application that hosts it, and has no other node. */
  get isEmbedded(): boolean {
    return this.#sources.checkTransient !== undefined;
  }

  /** Whether this is an embedded node in an outage that will pass. Its requests then wait beyond their timeout. */
  checkTransient(): boolean {
    return this.#sources.checkTransient?.() ?? false;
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
    return this.#sources.clock.monotonicMs() - this.#lastServedAtMs - maxReroutingMs;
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
      const cancelTimer = callAt(this.#sources.clock, untilMs, done);
      this.#listeners.add(done);
    });
  }

  start(): void {
    this.#cancelTimer ??= this.#sources.clock.every(tickMs, () => this.#tick());
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  setAvailability(availability: Availability): void {
    this.#availability = availability;
    this.update();
  }

  /** Call when the leader or the phase has changed. */
  update(): void {
    const wasServing = this.#wasServing;
    if (wasServing) this.#lastServedAtMs = this.#sources.clock.monotonicMs();
    this.#observe();
    if (wasServing && !this.hasLeader && this.#cancelTimer) this.#tickAfter(firstTickMs);
    this.#notify();
  }

  /** Times the ticks from the loss of the leader. Periodic timers are aligned with others, and would vary by a tick. */
  #tickAfter(delayMs: number): void {
    this.stop();
    this.#cancelTimer = this.#sources.clock.after(delayMs, () => {
      this.#cancelTimer = undefined;
      if (this.hasLeader) this.start();
      else this.#tickAfter(tickMs);
      this.#tick();
    });
  }

  /** Ends the outage if the node is serving. */
  #observe(): void {
    this.#wasServing = this.state === 'serving';
    if (!this.#wasServing) return;
    this.#lastServedAtMs = this.#sources.clock.monotonicMs();
    this.#ticks = { unserved: 0, leaderless: 0, down: 0 };
    this.#isOutageLocal = false;
    this.#endCount = 0;
  }

  #tick(): void {
    this.#observe();
    if (!this.#wasServing) {
      const ticks = this.#ticks;
      ticks.unserved++;
      ticks.leaderless = this.hasLeader && this.state !== 'fenced' ? 0 : ticks.leaderless + 1;
      ticks.down = this.rules.isDown ? ticks.down + 1 : 0;
      // The first calls only gather the responses of the other nodes.
      this.#isOutageLocal = !this.isEmbedded && this.#sources.pollLocalOutage?.(ticks.unserved) === true;
    }
    this.#notify();
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
