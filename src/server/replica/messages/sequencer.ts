import { type Backlog, type Batch, endOf, type Slice } from './backlog.ts';
import { continuationOf } from './continuation.ts';
import { FanOut } from './fan-out.ts';
import { type Ack, BacklogState, FrameType, type Report, type Request, type StreamFrame } from './stream-codec.ts';

/**
 * How many ticks a new leader waits for the members' backlogs. On timeout, it starts a new stream, which disconnects
 * all subscribers.
 */
const maxCollectingTicks = 20;
/** A sole voter waits less, because it has usually just decided to continue without the only other voter. */
const maxSoleVoterTicks = 5;
const noBytes = new Uint8Array();
/** The `coveredIndex` argument for a batch that completes no log entry's messages. */
const noLogIndex = 0;
/** The `origin` of a batch that no node has requested. */
const leaderOrigin = 0;

/** The other members, as far as the stream is concerned. */
export interface StreamMembers {
  readonly followers: readonly number[];
  readonly hasOtherVoter: boolean;
}

/** The services that the node provides to its sequencer. */
export interface SequencerHost {
  readonly backlog: Backlog;
  readonly backlogBytes: number;
  /** Whether voters were lost. They may have had their own leader and messages, which no report would show. */
  readonly hasLostVoters: boolean;
  readonly members: () => StreamMembers;
  /** Returns the index of the last applied log entry whose script or transaction published messages. */
  readonly publishingIndex: () => number;
  readonly send: (to: number, frame: StreamFrame) => boolean;
  /** Returns the encoded subscriber counts for a batch's messages, for the replies to their publishers. */
  readonly count: (body: Uint8Array) => Uint8Array;
  readonly deliver: (batch: Batch) => void;
  /** Replaces the undelivered batches of the backlog, and reports a gap if the slice has one. */
  readonly adopt: (slice: Slice) => void;
  /** Called when collection has finished and the sequencer accepts requests. */
  readonly onOpen: () => void;
}

/** The initial state, in which the leader is collecting the members' backlogs and does not number batches yet. */
interface Collecting {
  readonly kind: 'collecting';
  readonly leaderReport: Report;
  /** The followers' reports, by Raft ID. */
  readonly reports: Map<number, Report>;
  /** The host's `publishingIndex` when collection began. The reports must cover the messages up to this entry. */
  readonly publishingIndex: number;
  /** Messages published by scripts during the collection. They are added once the stream opens. */
  readonly waiting: { readonly body: Uint8Array; readonly coveredIndex: number }[];
  ticks: number;
}

/** The normal state, in which the leader numbers batches and sends them to the followers. */
interface Open {
  readonly kind: 'open';
  readonly fanOut: FanOut;
  /** The last request accepted from each node, for detecting duplicates. */
  readonly lastRequests: Map<number, Pick<Request, 'origin' | 'request'>>;
}

/** The leader's side of the message stream, for one term. Create it when all entries of earlier terms are applied. */
export class Sequencer {
  readonly term: number;
  readonly #host: SequencerHost;
  #state: Collecting | Open;
  /**
   * Whether a later leader has taken over. A retired sequencer sends nothing, but still adds the messages of its last
   * scripts to the backlog, so that they are reported to the new leader.
   */
  #isRetired = false;
  /** Whether a flush is scheduled for the end of this event loop turn. */
  #isFlushDue = false;

  constructor(host: SequencerHost, leaderReport: Report) {
    this.term = leaderReport.term;
    this.#host = host;
    this.#state = {
      kind: 'collecting',
      leaderReport,
      reports: new Map(),
      publishingIndex: host.publishingIndex(),
      waiting: [],
      ticks: 0,
    };
  }

  /** Whether collection has finished, which means that this sequencer numbered the latest batches in the backlog. */
  get hasOpened(): boolean {
    return this.#state.kind === 'open';
  }

  retire(): void {
    this.#isRetired = true;
  }

  /** Resends frames that may have been lost. Returns whether another tick is needed. */
  tick(): boolean {
    const state = this.#state;
    if (this.#isRetired) return false;
    if (state.kind === 'open') {
      this.checkCovered();
      return state.fanOut.probe();
    }
    state.ticks++;
    // While collecting, this repeats the requests for missing reports, and opens the stream on timeout.
    this.membersChanged();
    return true;
  }

  /**
   * Updates the followers, or requests their backlogs while collecting. `connectedId` is a node that has just
   * connected.
   */
  membersChanged(connectedId?: number): void {
    const state = this.#state;
    const { members, send } = this.#host;
    const { followers } = members();
    if (this.#isRetired) return;
    if (state.kind === 'collecting') {
      const collect = { type: FrameType.collect, term: this.term, position: state.leaderReport.slice.after } as const;
      // Ask the previous leader again, because it may have added a script's messages since it reported.
      for (const id of followers) {
        const report = state.reports.get(id);
        if (!report || report.backlogState === BacklogState.sequencer) send(id, collect);
      }
      this.#tryToOpen(state);
      return;
    }
    for (const id of state.lastRequests.keys()) if (!followers.includes(id)) state.lastRequests.delete(id);
    state.fanOut.setFollowers(followers);
    if (connectedId !== undefined) state.fanOut.onReconnect(connectedId);
    this.#addEmptyBatch();
    state.fanOut.probe();
  }

  handleReport(from: number, report: Report): void {
    const state = this.#state;
    if (state.kind !== 'collecting' || this.#isRetired) return;
    state.reports.set(from, report);
    this.#tryToOpen(state);
  }

  /** Adds a request's batch to the stream, unless it might be a duplicate. */
  handleRequest(from: number, { position, origin, request, body }: Request): void {
    const state = this.#state;
    const { backlog, count } = this.#host;
    if (state.kind !== 'open' || this.#isRetired) return;
    const last = state.lastRequests.get(from);
    const coversRequest = (earlier: Pick<Batch, 'origin' | 'request'>): boolean =>
      earlier.origin === origin && earlier.request >= request;
    // If the backlog is too short to tell, ignore the request. The sender will detect a gap and abandon it.
    const isCertainlyNew =
      last?.origin === origin
        ? !coversRequest(last)
        : backlog.canResumeFrom(position) && !backlog.slice(position).batches.some(coversRequest);
    if (!isCertainlyNew) return;
    state.lastRequests.set(from, { origin, request });
    this.#append(state, { position: this.#nextPosition(noLogIndex), origin, request, counts: count(body), body });
  }

  handleAck(from: number, ack: Ack): void {
    const state = this.#state;
    if (state.kind === 'open' && !this.#isRetired) this.#deliverUpTo(state, state.fanOut.acknowledge(from, ack));
  }

  /** Appends one of the leader's own batches, which completes the messages of the log entries up to `coveredIndex`. */
  add(body: Uint8Array, coveredIndex: number): void {
    const state = this.#state;
    if (state.kind === 'collecting') state.waiting.push({ body, coveredIndex });
    else
      this.#append(state, {
        position: this.#nextPosition(coveredIndex),
        origin: leaderOrigin,
        request: 0,
        counts: noBytes,
        body,
      });
  }

  /**
   * Starts a new stream, which signals a gap to subscribers, if the backlog lacks the messages of an applied entry.
   * This happens when an entry commits after this leader has stopped waiting for it.
   */
  checkCovered(): void {
    const { backlog, publishingIndex, adopt } = this.#host;
    if (!this.hasOpened || this.#isRetired || backlog.last.coveredIndex >= publishingIndex()) return;
    adopt(this.#newStream(publishingIndex()));
    this.#addEmptyBatch();
  }

  /** Opens the stream once the reports prove that nothing was lost. If they cannot, starts a new stream instead. */
  #tryToOpen({ leaderReport, reports, publishingIndex, waiting, ticks }: Collecting): void {
    const { term } = this;
    const { backlog, backlogBytes, hasLostVoters, members, send, adopt, onOpen } = this.#host;
    const { followers, hasOtherVoter } = members();
    const maxTicks = hasOtherVoter ? maxCollectingTicks : maxSoleVoterTicks;
    const allReports = [leaderReport, ...reports.values()];
    const collected = {
      term,
      members: Math.max(followers.length + 1, allReports.length),
      isOnlyVoter: !hasOtherVoter,
      publishingIndex,
      reports: allReports,
    };
    const continuation = hasLostVoters ? undefined : continuationOf(collected);
    const mayReportMore = (report: Report | undefined): boolean =>
      !report || (report.backlogState === BacklogState.sequencer && endOf(report.slice).coveredIndex < publishingIndex);
    const isWorthWaiting = !hasLostVoters && ticks < maxTicks && followers.some((id) => mayReportMore(reports.get(id)));
    if (!continuation && isWorthWaiting) return;
    adopt(continuation ?? this.#newStream(publishingIndex));
    const fanOut = new FanOut({ term, backlog, windowBytes: backlogBytes, send });
    this.#state = { kind: 'open', fanOut, lastRequests: new Map() };
    fanOut.setFollowers(followers);
    this.#addEmptyBatch();
    for (const { body, coveredIndex } of waiting) this.add(body, coveredIndex);
    onOpen();
  }

  /** Adds a batch without messages, so that every follower is sent a frame and checks its position. */
  #addEmptyBatch(): void {
    this.add(noBytes, noLogIndex);
  }

  /** Returns a slice that starts a new stream at a position that no node has, so that every node detects a gap. */
  #newStream(coveredIndex: number): Slice {
    return { after: this.#host.backlog.delivered, start: this.#nextPosition(coveredIndex), batches: [] };
  }

  #nextPosition(coveredIndex: number): Batch['position'] {
    const { last } = this.#host.backlog;
    return { term: this.term, number: last.number + 1, coveredIndex: Math.max(coveredIndex, last.coveredIndex) };
  }

  #append(state: Open, batch: Batch): void {
    this.#host.backlog.append(batch);
    // A script's client does not wait for delivery, so the messages must be sent before that client's next write.
    if (batch.origin === leaderOrigin) return this.#flush(state);
    // Requests from the same event loop turn share one frame and one acknowledgment.
    if (!this.#isFlushDue) setImmediate(() => this.#flush(state));
    this.#isFlushDue = true;
  }

  #flush(state: Open): void {
    const { backlog, members } = this.#host;
    this.#isFlushDue = false;
    if (this.#isRetired) return;
    state.fanOut.flush();
    // A sole voter can deliver without waiting for a learner's copy, because no other leader can be elected without
    // that voter.
    if (!members().hasOtherVoter) this.#deliverUpTo(state, backlog.last.number);
  }

  #deliverUpTo({ fanOut }: Open, number: number): void {
    const { backlog, deliver } = this.#host;
    backlog.deliverUpTo(number, deliver);
    backlog.trim(fanOut.floor);
  }
}
