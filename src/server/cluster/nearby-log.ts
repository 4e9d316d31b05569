import { ByteReader, ByteWriter, type Clock, concatBytes, Pulse } from '#base';
import { decodeMessages, encodeMessages } from '#raft';
import type { RaftReplicatedLog } from '../log/replicated-log.ts';
import type { Membership } from './membership/membership.ts';
import { ForwardFrame } from './peers/forwarder.ts';
import type { Reply } from './peers/peers.ts';
import type { MemberLinks } from './recovery/recovery.ts';

export interface NearbyLogOptions {
  readonly log: Pick<RaftReplicatedLog, 'id' | 'leader'> & {
    readonly node: Pick<RaftReplicatedLog['node'], 'status' | 'supply' | 'learn'> & {
      stats(): { readonly readRounds: number };
    };
  };
  readonly links: MemberLinks;
  readonly membership: Pick<Membership, 'observeGossip'>;
  readonly zone: string;
  readonly clock: Clock;
}

/** How often this node checks whether it needs a source. */
const pollIntervalMs = 250;
/** The polling interval on a voter, which only needs to notice a demotion. */
const voterPollIntervalMs = 1_000;
/** The delay between a response and the next request while no client is reading from this node. */
const idleRequestDelayMs = 10;
/** Response timeout. A healthy source responds within two seconds even if it has no new entries. */
const responseTimeoutMs = 3_000;
/** How long a source that has failed is avoided, in milliseconds. */
const avoidMs = 10_000;

// Append only: these numbers are the protocol.
const ResponseStatus = {
  /** The source does not have the requested entries. */
  unknown: 0,
  /** There were no new entries. */
  none: 1,
  /** A Raft append message follows. */
  entries: 2,
} as const;

/**
 * Lets a learner fetch the log from a voting follower, preferably in its own zone. The leader then sends the
 * learner only heartbeats, so the leader's load does not grow with each node. If the source fails or lags, the leader
 * sends the entries until another source is found (`core/source.ts` in `#raft`).
 *
 *     logRequest   term:u64 | index:u64 | logTerm:u64       (the end of the learner's log)
 *     logResponse  status:u8 | a batch of Raft messages (only if the status is `entries`)
 */
export class NearbyLog {
  readonly #options: NearbyLogOptions;
  /** The Raft ID of the voter from which this node fetches the log. */
  #source: number | undefined;
  /** When the pending request was sent. */
  #requestedAtMs: number | undefined;
  /** Raft's count of read barrier rounds at the last response. An increase shows that clients are reading. */
  #lastReadRounds = 0;
  readonly #avoidUntilMs = new Map<number, number>();
  readonly #pulse: Pulse;
  #isStopped = true;
  #cancelScheduledRequest: (() => void) | undefined;

  constructor(options: NearbyLogOptions) {
    this.#options = options;
    this.#pulse = new Pulse({
      clock: options.clock,
      intervalMs: pollIntervalMs,
      quietMs: () => voterPollIntervalMs,
      quietAfter: 1,
      run: () => {
        this.#poll();
        // Only a learner needs the short interval.
        return this.#isLearner;
      },
    });
  }

  start(): void {
    this.#isStopped = false;
    this.#pulse.start();
  }

  stop(): void {
    this.#isStopped = true;
    this.#pulse.stop();
    this.#cancelScheduledRequest?.();
  }

  /** Responds to a learner's request, possibly after a delay. Throws a `BytesError` if the request is malformed. */
  handleRequest(from: number, payload: Uint8Array, reply: Reply): void {
    const reader = new ByteReader(payload);
    const position = { term: reader.u64(), index: reader.u64(), logTerm: reader.u64() };
    const respond = (responseStatus: number, bytes: Uint8Array = new Uint8Array()): void =>
      void reply(ForwardFrame.logResponse, concatBytes([Uint8Array.of(responseStatus), bytes]));
    this.#options.log.node.supply(from, position).then(
      (entries) => {
        if (entries === undefined) respond(ResponseStatus.unknown);
        else if (entries === 'none') respond(ResponseStatus.none);
        else respond(ResponseStatus.entries, encodeMessages([entries]));
      },
      // This node is shutting down.
      () => respond(ResponseStatus.unknown),
    );
  }

  /** Handles a source's response. Throws a `BytesError` or `RaftError` if it is malformed. */
  receive(from: number, payload: Uint8Array): void {
    if (from !== this.#source || this.#requestedAtMs === undefined) return;
    this.#requestedAtMs = undefined;
    const responseStatus = new ByteReader(payload).u8();
    if (responseStatus === ResponseStatus.unknown) return this.#abandonSource(from);
    if (responseStatus === ResponseStatus.entries) {
      // Copy the payload, because the log keeps views of these bytes.
      const [message] = decodeMessages(payload.slice(1));
      if (!message) return;
      const isAccepted = this.#options.log.node.learn(message);
      // If Raft did not accept the entries, leave the next request to `#poll`.
      if (!isAccepted) return;
    }
    this.#scheduleRequest();
  }

  /** Chooses a source if this node needs one, and requests entries unless a request is already pending. */
  #poll(): void {
    const { clock } = this.#options;
    if (this.#requestedAtMs !== undefined) {
      const hasTimedOut = clock.monotonicMs() - this.#requestedAtMs >= responseTimeoutMs;
      if (!hasTimedOut) return;
      if (this.#source !== undefined) this.#abandonSource(this.#source);
      this.#requestedAtMs = undefined;
    }
    this.#source = this.#chooseSource();
    this.#requestEntries();
  }

  get #isLearner(): boolean {
    const { log } = this.#options;
    return log.node.status().confState.learners.includes(log.id);
  }

  #abandonSource(source: number): void {
    this.#source = undefined;
    this.#avoidUntilMs.set(source, this.#options.clock.monotonicMs() + avoidMs);
  }

  /**
   * Schedules the next request. A node with readers asks immediately, because linearizable reads wait for new entries.
   */
  #scheduleRequest(): void {
    const { log, clock } = this.#options;
    const { readRounds } = log.node.stats();
    const hasReaders = readRounds > this.#lastReadRounds;
    this.#lastReadRounds = readRounds;
    if (hasReaders) return this.#requestEntries();
    this.#cancelScheduledRequest?.();
    this.#cancelScheduledRequest = clock.after(idleRequestDelayMs, () => this.#requestEntries());
  }

  #requestEntries(): void {
    const { log, links, clock } = this.#options;
    if (this.#source === undefined || this.#requestedAtMs !== undefined || this.#isStopped) return;
    const { term, lastIndex, lastTerm, confState } = log.node.status();
    if (!confState.learners.includes(log.id)) return;
    const request = new ByteWriter(24).u64(term).u64(lastIndex).u64(lastTerm).copy();
    if (links.sendFrame(this.#source, ForwardFrame.logRequest, request) === 'sent')
      this.#requestedAtMs = clock.monotonicMs();
  }

  /** Chooses a source. Returns undefined if this node is a voter or has no leader, or if no voter is suitable. */
  #chooseSource(): number | undefined {
    const { log, links, membership, zone, clock } = this.#options;
    const { confState } = log.node.status();
    if (log.leader() === 0 || !this.#isLearner) return undefined;
    const nowMs = clock.monotonicMs();
    for (const [id, untilMs] of this.#avoidUntilMs) if (untilMs <= nowMs) this.#avoidUntilMs.delete(id);
    const voters = membership
      .observeGossip()
      .filter(({ raftId, status }) => status === 'alive' && confState.voters.includes(raftId))
      .filter(({ raftId }) => raftId !== log.leader() && !this.#avoidUntilMs.has(raftId));
    const sameZoneVoters = voters.filter((member) => member.zone === zone);
    const candidates = sameZoneVoters.length > 0 ? sameZoneVoters : voters;
    // Choose by Raft ID, to spread the learners across the sources.
    const source = candidates[log.id % candidates.length];
    return source && links.ensureConnected(source.raftId, source.name) ? source.raftId : undefined;
  }
}
