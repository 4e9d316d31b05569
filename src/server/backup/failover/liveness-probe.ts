import type { BackupContext } from '../backup-context.ts';
import type { ProbeResult } from '../policy/failover-policy.ts';

type Context = Pick<BackupContext, 'chain' | 'localNode' | 'timing' | 'clock'>;

interface Observation extends ProbeResult {
  /** The ID of the cluster that wrote the last record. */
  readonly writer: string | undefined;
  /** The hash of the last record, and the content of the last heartbeat. */
  readonly hash: string | undefined;
  readonly heartbeat: string | undefined;
  /** The monotonic time from which the next poll counts the elapsed time. */
  readonly atMs: number;
}

const maxProbers = 8;
const noResult: ProbeResult = { probedMs: 0, unansweredMs: 0, hasSeenHeartbeat: false };

/**
 * Tests whether the cluster that writes the backup is still alive. It stores a probe object in the object store, to
 * which that cluster's `WriterLease` responds with heartbeats.
 */
export class LivenessProbe {
  /**
   * The addresses of other probing nodes, if discovery is enabled. Members that have all restarted at new addresses
   * find each other this way, because they have no leader to publish the addresses in a record.
   */
  otherProbers: readonly string[] = [];
  readonly #context: Context;
  /** When this node last wrote the probe, which is the object named `standby`. Undefined while it is not probing. */
  #renewedAtMs: number | undefined;
  #lastObservation: Observation | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The outcome of probing the current writer so far. A new backup record counts as a response. */
  get result(): ProbeResult {
    const { head } = this.#context.chain;
    const last = this.#lastObservation;
    // Probes that a dead writer left unanswered must not count against its successor.
    if (!last || last.writer !== head?.cluster) return noResult;
    return last.hash === head?.hash ? last : { ...last, unansweredMs: 0 };
  }

  /** Renews the probe and checks for a heartbeat. Call this after each poll of the chain. */
  async poll(): Promise<void> {
    const { chain, timing, clock } = this.#context;
    const { archive, head } = chain;
    const ownAddresses = this.#ownAddresses();
    await this.#recordOtherProber(ownAddresses);
    const address = ownAddresses && this.#chooseAddress(ownAddresses);
    const nowMs = clock.monotonicMs();
    if (this.#renewedAtMs === undefined || nowMs - this.#renewedAtMs >= timing.signalMs) {
      await archive.renewSignal('standby', address);
      this.#renewedAtMs = nowMs;
    }
    const heartbeat = await archive.readSignal('heartbeat');
    // Take the time after the response, because the writer's lease may have been renewed while the request was in
    // flight.
    const observation = { writer: head?.cluster, hash: head?.hash, heartbeat, atMs: clock.monotonicMs() };
    const last = this.#lastObservation;
    if (!last || last.writer !== observation.writer) {
      this.#lastObservation = { ...noResult, ...observation };
      return;
    }
    // Count at most two poll intervals. If the object store delayed this poll, it may also have delayed the writer.
    const elapsedMs = Math.min(nowMs - last.atMs, 2 * timing.pollMs);
    const probedMs = last.probedMs + elapsedMs;
    const hasNewHeartbeat = heartbeat !== last.heartbeat;
    this.#lastObservation =
      hasNewHeartbeat || observation.hash !== last.hash
        ? { ...observation, probedMs, unansweredMs: 0, hasSeenHeartbeat: last.hasSeenHeartbeat || hasNewHeartbeat }
        : { ...last, probedMs, unansweredMs: last.unansweredMs + elapsedMs, atMs: nowMs };
  }

  /** Restarts the timeout. Call this after an object store error, so that an outage is not held against the writer. */
  reset(): void {
    this.#lastObservation = undefined;
  }

  /**
   * Deletes the probe, so that the writer can stop its heartbeats. Ignores errors, because the writer also deletes
   * stale probes.
   */
  async end(): Promise<void> {
    this.reset();
    this.otherProbers = [];
    if (this.#renewedAtMs === undefined) return;
    this.#renewedAtMs = undefined;
    await this.#context.chain.archive.storage.delete('standby').catch(() => {});
  }

  /** This node's gossip addresses. Undefined if discovery is disabled or gossip has not started. */
  #ownAddresses(): readonly string[] | undefined {
    const { discovery, rpcAddr } = this.#context.localNode;
    if (!discovery || rpcAddr === '') return undefined;
    return [discovery.ownAddress, ...discovery.otherAddresses];
  }

  /** Records who sent the last probe, before this node overwrites it. */
  async #recordOtherProber(ownAddresses: readonly string[] | undefined): Promise<void> {
    if (!ownAddresses) return;
    const { chain } = this.#context;
    const sender = await chain.archive.senderOf('standby');
    if (sender !== undefined && !ownAddresses.includes(sender) && !this.otherProbers.includes(sender))
      this.otherProbers = [sender, ...this.otherProbers].slice(0, maxProbers);
  }

  /** Returns the address to put in the probe. A host with several rotates through them, using each for two probes. */
  #chooseAddress(ownAddresses: readonly string[]): string | undefined {
    const { timing } = this.#context;
    return ownAddresses[Math.floor(this.result.probedMs / (2 * timing.signalMs)) % ownAddresses.length];
  }
}
