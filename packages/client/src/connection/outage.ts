import { setMaxListeners } from 'node:events';
import { pause, systemClock } from '@dcache/base';
import { cacheService, grpcEmpty } from '@dcache/protocol';
import { ClientError } from '../errors/errors.js';
import { AttemptError } from './link.js';
import type { Topology } from './topology.js';

/** Time limit for a probe, in milliseconds. */
const probeMs = 2_000;
/** An address may be a load balancer that still sends some requests to a dead server. */
const probesPerAddress = 4;
/** Average pause between two rounds of probes, in milliseconds. New connections have their own backoff. */
const intervalMs = 250;

/**
 * Detects that no server can be reached, for calls with `waitForReady: false`. After a failure it asks every address for
 * the list of servers, until one replies. That request needs no leader, so an election is not an outage.
 */
export class OutageDetector {
  readonly #topology: Topology;
  readonly #closing: AbortSignal;
  /** Undefined until a call needs it. Other clients send no probes. */
  #outage: AbortController | undefined;
  #isProbing = false;
  #hasReply = false;

  constructor(topology: Topology, closing: AbortSignal) {
    this.#topology = topology;
    this.#closing = closing;
  }

  /** Aborts when an outage begins, and is already aborted during one. Its reason is a `ClientError`. */
  signal(): AbortSignal {
    this.#outage ??= sharedController();
    return this.#outage.signal;
  }

  onReply(): void {
    this.#hasReply = true;
    if (this.#isProbing && this.#outage?.signal.aborted) this.#outage = sharedController();
  }

  onLinkDown(): void {
    if (this.#outage && !this.#isProbing) void this.#probeUntilReply();
  }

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
      await pause(systemClock, intervalMs * (0.5 + Math.random()), this.#closing);
    }
    this.#isProbing = false;
  }

  /** Rejects unless a server replies. An error from a running server is a reply. */
  async #probe(address: string): Promise<void> {
    const fault = await this.#topology.check(address);
    if (fault) throw fault;
    if (this.#closing.aborted) return;
    const limit = { deadlineMs: performance.now() + probeMs, signal: undefined };
    try {
      await this.#topology.link(address).call(cacheService.getServers, grpcEmpty(), limit);
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
      if (error.failure.isLinkDown) throw error.failure.error;
    }
  }
}

/** A controller to whose signal any number of calls may listen. */
export function sharedController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}
