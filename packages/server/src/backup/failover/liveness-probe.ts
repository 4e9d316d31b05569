import type { BackupContext } from '../backup-context.js';
import type { ProbeResult } from '../policy/failover-policy.js';

type Context = Pick<BackupContext, 'chain' | 'localNode' | 'timing' | 'clock'>;

interface Observation extends ProbeResult {
  readonly writer: string | undefined;
  /** The hash of the last record, and the content of the last heartbeat. */
  readonly hash: string | undefined;
  readonly heartbeat: string | undefined;
  readonly atMs: number;
}

const maxProbers = 8;
const noResult: ProbeResult = { probedMs: 0, unansweredMs: 0, hasSeenHeartbeat: false };

/** Asks the writer for heartbeats through the object store. `WriterLease` is the other side. */
export class LivenessProbe {
  /**
   * With discovery, the addresses of other nodes that probe. After all members have restarted at new addresses, there
   * is no leader to put these into a record.
   */
  otherProbers: readonly string[] = [];
  readonly #context: Context;
  #renewedMs: number | undefined;
  #last: Observation | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  get result(): ProbeResult {
    const { head } = this.#context.chain;
    const last = this.#last;
    // The missing answers of a dead writer must not count against its successor.
    if (!last || last.writer !== head?.cluster) return noResult;
    return last.hash === head?.hash ? last : { ...last, unansweredMs: 0 };
  }

  /** Call it after each poll of the chain. */
  async repeat(): Promise<void> {
    const { chain, timing, clock } = this.#context;
    const { archive, head } = chain;
    const address = await this.#meetProbers();
    const nowMs = clock.monotonicMs();
    if (this.#renewedMs === undefined || nowMs - this.#renewedMs >= timing.signalMs) {
      await archive.renew('standby', address);
      this.#renewedMs = nowMs;
    }
    const heartbeat = await archive.signal('heartbeat');
    // From the response, not from the request: the lease may have begun between the two.
    const seen = { writer: head?.cluster, hash: head?.hash, heartbeat, atMs: clock.monotonicMs() };
    const last = this.#last;
    if (!last || last.writer !== seen.writer) {
      this.#last = { ...noResult, ...seen };
      return;
    }
    // A stall counts little, because the same object store may have stalled the writer.
    const passedMs = Math.min(nowMs - last.atMs, 2 * timing.pollMs);
    const probedMs = last.probedMs + passedMs;
    const hasHeartbeat = heartbeat !== last.heartbeat;
    this.#last =
      hasHeartbeat || seen.hash !== last.hash
        ? { ...seen, probedMs, unansweredMs: 0, hasSeenHeartbeat: last.hasSeenHeartbeat || hasHeartbeat }
        : { ...last, probedMs, unansweredMs: last.unansweredMs + passedMs, atMs: nowMs };
  }

  /** Call it if the object store has failed. After an outage, the writer must have its full time to answer. */
  reset(): void {
    this.#last = undefined;
  }

  /** Frees the writer from its lease. Never rejects: the writer deletes a probe that is not renewed. */
  async end(): Promise<void> {
    this.reset();
    this.otherProbers = [];
    if (this.#renewedMs === undefined) return;
    this.#renewedMs = undefined;
    await this.#context.chain.archive.storage.delete('standby').catch(() => {});
  }

  /** Reads the last probe before this node overwrites it. Returns the address for its own, once gossip runs. */
  async #meetProbers(): Promise<string | undefined> {
    const { chain, localNode, timing } = this.#context;
    if (!localNode.discovery || localNode.rpcAddr === '') return undefined;
    const own = [localNode.discovery.ownAddress, ...localNode.discovery.otherAddresses];
    const sender = await chain.archive.senderOf('standby');
    if (sender !== undefined && !own.includes(sender) && !this.otherProbers.includes(sender))
      this.otherProbers = [sender, ...this.otherProbers].slice(0, maxProbers);
    // A host with several addresses offers each for two probes.
    return own[Math.floor(this.result.probedMs / (2 * timing.signalMs)) % own.length];
  }
}
