import { setMaxListeners } from 'node:events';
import { pause, realClock } from '#base';
import { cacheService, grpcEmpty } from '#protocol';
import { ClientError } from '../errors/errors.ts';
import { AttemptError } from './link.ts';
import type { Topology } from './topology.ts';

/** Timeout for a probe, in milliseconds. */
const probeTimeoutMs = 2_000;
/** Each address is probed several times, because a load balancer may still route some requests to a dead server. */
const probesPerAddress = 4;
/** Average pause between two rounds of probes, in milliseconds. New connections have their own backoff. */
const probeIntervalMs = 250;
/** Probing also starts if attempts are in flight but none finishes within this time. */
const silenceMs = 500;

/**
 * Detects an outage, meaning that no server is reachable, so that calls with `waitForReady: false` can fail fast. After
 * a failure or a period of silence, it probes every address by requesting the server list until one replies. That
 * request does not need a leader, so an election does not count as an outage.
 */
export class OutageDetector {
  readonly #topology: Topology;
  readonly #closing: AbortSignal;
  /** Aborted during an outage. Created on first use, so that clients that always wait for a server send no probes. */
  #outage: AbortController | undefined;
  #isProbing = false;
  /** Whether any server has replied since probing last started. */
  #hasReply = false;
  /** The functions that reject the running attempts. */
  readonly #attemptRejecters = new Set<(error: AttemptError) => void>();
  #endedAttemptCount = 0;
  #isWatching = false;

  constructor(topology: Topology, closing: AbortSignal) {
    this.#topology = topology;
    this.#closing = closing;
  }

  /**
   * Returns a signal that is aborted with a `ClientError` when an outage begins, or already aborted during one. The
   * first call enables probing.
   */
  signal(): AbortSignal {
    this.#outage ??= createSharedController();
    return this.#outage.signal;
  }

  /** Records that a server replied, which ends any outage. */
  onReply(): void {
    this.#hasReply = true;
    if (this.#isProbing && this.#outage?.signal.aborted) this.#outage = createSharedController();
  }

  /** Starts probing, unless it is already running or no call has ever asked for `signal()`. */
  onLinkDown(): void {
    if (this.#outage && !this.#isProbing) void this.#probeUntilReply();
  }

  /**
   * Waits for an in-flight attempt, but rejects early if all servers stop responding. A frozen server keeps its
   * connections open, so the attempt would otherwise hang until its deadline.
   */
  watch<Response>(attempt: Promise<Response>): Promise<Response> {
    return new Promise((resolve, reject) => {
      this.#attemptRejecters.add(reject);
      void attempt.then(resolve, reject).then(() => {
        this.#attemptRejecters.delete(reject);
        this.#endedAttemptCount++;
      });
      if (!this.#isWatching) void this.#watchForSilence();
    });
  }

  /** Whenever no attempt ends for `silenceMs`, starts probing or, during an outage, rejects the running attempts. */
  async #watchForSilence(): Promise<void> {
    this.#isWatching = true;
    while (this.#attemptRejecters.size > 0 && !this.#closing.aborted) {
      const endedCountBefore = this.#endedAttemptCount;
      await pause(realClock, silenceMs, this.#closing);
      if (this.#endedAttemptCount !== endedCountBefore) continue;
      const { aborted: isOutage, reason: error } = this.signal();
      if (!isOutage) this.onLinkDown();
      else
        for (const reject of this.#attemptRejecters)
          reject(new AttemptError({ kind: 'unknown', isLinkDown: true, error }));
    }
    this.#isWatching = false;
  }

  /** Probes all addresses in rounds. An outage begins if every probe of a round fails. */
  async #probeUntilReply(): Promise<void> {
    this.#isProbing = true;
    this.#hasReply = false;
    while (!this.#hasReply && !this.#closing.aborted) {
      const { addresses } = this.#topology;
      const probes = addresses.flatMap((address) =>
        Array.from({ length: probesPerAddress }, () => this.#probe(address)),
      );
      await Promise.any(probes).then(
        () => this.onReply(),
        ({ errors: [cause] }: { errors: [ClientError] }) => {
          if (this.#hasReply || this.#closing.aborted) return;
          const message = `no server can be reached (${cause.message}), and waitForReady is false`;
          this.#outage!.abort(new ClientError('unavailable', message, { cause, reason: cause.reason ?? 'no-answer' }));
        },
      );
      await pause(realClock, probeIntervalMs * (0.5 + Math.random()), this.#closing);
    }
    this.#isProbing = false;
  }

  /** Rejects unless a server replies. An error response counts as a reply. */
  async #probe(address: string): Promise<void> {
    const fault = await this.#topology.check(address);
    if (fault) throw fault;
    if (this.#closing.aborted) return;
    const limit = { deadlineMs: realClock.monotonicMs() + probeTimeoutMs, signal: undefined };
    try {
      await this.#topology.link(address).call(cacheService.getServers, grpcEmpty(), limit);
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
      if (error.failure.isLinkDown) throw error.failure.error;
    }
  }
}

/** Creates an `AbortController` whose signal accepts any number of listeners without a leak warning. */
export function createSharedController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}
