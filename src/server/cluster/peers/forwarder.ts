import { BytesError, type Clock } from '#base';
import type { WaitingWrite } from '#protocol/commands';
import {
  type Command,
  DcacheError,
  itemCount,
  maxBatchBytes,
  NotAppendedError,
  toDcacheError,
} from '#protocol/commands';
import { splitBatches, totalBytes } from '../../log/batches.ts';
import type { WriteOutcome } from '../../log/write-bundle.ts';
import {
  decodeForwardRequest,
  decodeForwardResponse,
  encodeForwardRequest,
  encodeForwardResponse,
  type Outcome,
} from './forward-codec.ts';

/**
 * The kinds of all application frames on a peer connection. `request` and `response` carry forwarded writes.
 * Never change these numbers, because they are sent on the wire. Raft uses those below 64, and 71 to 73 are retired.
 */
export const ForwardFrame = {
  request: 64,
  response: 65,
  leaveRequest: 66,
  leaveResponse: 67,
  relay: 68,
  /** Asks for the state of the node's data: see `Recovery`. */
  dataRequest: 69,
  dataResponse: 70,
  /** Sends tasks to the leader: see `TaskLink`. */
  taskRequest: 74,
  taskResults: 75,
  /** A learner asks a voter for entries: see `NearbyLog`. */
  logRequest: 76,
  logResponse: 77,
  /** Reports nodes that have stopped permanently: see `LeaveNotices`. */
  leaveNotices: 78,
  /** A chunk of a large task result: see `TaskLink`. */
  taskPiece: 79,
  /** A follower asks for the log time of the leader: see `TimeProbe`. */
  timeRequest: 80,
  timeResponse: 81,
  /** Carries the ordered stream of pub/sub messages: see `MessageStream`. */
  messages: 82,
  /** Carries health reports: see `ClusterHealth`. */
  health: 83,
  /** See `ObjectLookup`. */
  backupLookup: 84,
} as const;

/** The methods of the peer connections that the forwarder needs. */
export interface FrameSender {
  /** `busy` means that the send queue is full, and `no-link` that there is no connection. */
  sendFrame(to: number, kind: number, payload: Uint8Array): 'sent' | 'busy' | 'no-link';
}

interface Batch {
  readonly to: number;
  /** The writes awaiting a response. Cleared once the batch has completed or failed. */
  waiting: readonly WaitingWrite[];
  readonly cancelTimer: () => void;
}

/** A batch's timeout scales with its size: one request timeout per this many bytes or items. */
const bytesPerTimeout = 4_194_304;
const itemsPerTimeout = 50_000;

/** A frame above this size is reassembled from several chunks into its own buffer, so it need not be copied. */
const maxCopiedFrameBytes = 65_536;

const noWrites: readonly WaitingWrite[] = [];

/**
 * Forwards the writes of this node's clients to the leader. All writes of one event loop turn are sent together, in
 * batches that `maxBatchBytes` limits.
 *
 * Every write settles. It fails with a `NotAppendedError` if it can be retried on another leader because it was not
 * accepted, with `busy` if the send queue is full, and with `unknown-outcome` if no response arrives. Otherwise, it
 * gets the leader's reply or error, or the error from encoding it.
 */
export class Forwarder {
  readonly #sender: FrameSender;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #nameOf: (id: number) => string | undefined;
  readonly #sentBatches = new Map<number, Batch>();
  #queuedByLeader = new Map<number, WaitingWrite[]>();
  #nextBatchId = 1;

  constructor(sender: FrameSender, clock: Clock, timeoutMs: number, nameOf: (id: number) => string | undefined) {
    this.#nameOf = nameOf;
    this.#sender = sender;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Number of unanswered batches. */
  get inFlight(): number {
    return this.#sentBatches.size;
  }

  /** Queues a write for the leader `to`. It is sent at the end of this event loop turn. */
  add(to: number, write: WaitingWrite): void {
    if (this.#queuedByLeader.size === 0) setImmediate(() => this.#flush());
    const queue = this.#queuedByLeader.get(to);
    if (queue) queue.push(write);
    else this.#queuedByLeader.set(to, [write]);
  }

  /** Processes a response frame from `from`. Throws a `BytesError` if it is invalid. */
  receive(from: number, payload: Uint8Array): void {
    const response = decodeForwardResponse(payload);
    const batch = this.#sentBatches.get(response.batch);
    // Ignore a late response to a batch that has timed out. It is not a protocol error.
    if (!batch || batch.to !== from) return;
    if (response.outcomes.length !== batch.waiting.length)
      throw new BytesError(
        `received ${response.outcomes.length} outcomes for ${batch.waiting.length} forwarded commands`,
      );
    const writes = this.#removeBatch(response.batch, batch);
    for (let i = 0; i < writes.length; i++) settle(writes[i]!, response.outcomes[i]!);
  }

  /** Called when the connection to `id` has closed. Writes that were sent over it may have been accepted. */
  linkDown(id: number): void {
    for (const [batchId, batch] of this.#sentBatches)
      if (batch.to === id) this.#failBatch(batchId, batch, `lost the connection to ${this.#describeLeader(id)}`);
  }

  /** Fails the writes for previous leaders, which may never respond, so that they can be retried on `leader`. */
  setLeader(leader: number): void {
    for (const [batchId, batch] of this.#sentBatches)
      if (batch.to !== leader)
        this.#failBatch(batchId, batch, `${this.#describeLeader(batch.to)} was replaced before it responded`);
    for (const [to, writes] of this.#queuedByLeader) {
      if (to === leader) continue;
      this.#queuedByLeader.delete(to);
      const error = new NotAppendedError(`${this.#describeLeader(to)} was replaced`);
      for (const write of writes) write.reject(error);
    }
  }

  #flush(): void {
    const queued = this.#queuedByLeader;
    this.#queuedByLeader = new Map();
    for (const [to, writes] of queued)
      for (const batch of splitBatches(writes, maxBatchBytes)) this.#sendBatch(to, batch);
  }

  #sendBatch(to: number, writes: readonly WaitingWrite[]): void {
    const batchId = this.#nextBatchId++;
    let sendResult: ReturnType<FrameSender['sendFrame']>;
    try {
      const frame = encodeForwardRequest(batchId, writes, totalBytes(writes));
      sendResult = this.#sender.sendFrame(to, ForwardFrame.request, frame);
    } catch (error) {
      for (const write of writes) write.reject(error);
      return;
    }
    if (sendResult !== 'sent') {
      const error =
        sendResult === 'busy'
          ? new DcacheError('busy', 'the send buffer for the leader is full; try again in a moment')
          : new NotAppendedError(`there is no connection to ${this.#describeLeader(to)} yet`);
      for (const write of writes) write.reject(error);
      return;
    }
    // Allow more time for large batches, which take the leader longer to process.
    const totalItems = writes.reduce((sum, { command }) => sum + itemCount(command), 0);
    const timeoutFactor = Math.max(1, totalBytes(writes) / bytesPerTimeout, totalItems / itemsPerTimeout);
    const timeoutMs = this.#timeoutMs * Math.ceil(timeoutFactor);
    const batch: Batch = {
      to,
      waiting: writes,
      cancelTimer: this.#clock.after(timeoutMs, () =>
        this.#failBatch(batchId, batch, `${this.#describeLeader(to)} did not respond within ${timeoutMs} ms`),
      ),
    };
    this.#sentBatches.set(batchId, batch);
  }

  /** Refers to a leader in an error message. Clients see these messages, and a Raft ID means nothing to them. */
  #describeLeader(id: number): string {
    const name = this.#nameOf(id);
    return name === undefined ? 'the leader' : `the leader (${name})`;
  }

  #failBatch(batchId: number, batch: Batch, reason: string): void {
    const writes = this.#removeBatch(batchId, batch);
    const error = new DcacheError('unknown-outcome', reason);
    for (const write of writes) write.reject(error);
  }

  /**
   * Removes a batch, and returns its writes. Also clears the batch's reference to them, because V8 replaces the table
   * of a `Map` after a few changes, and an old table keeps its entries alive until the next full garbage collection.
   */
  #removeBatch(batchId: number, batch: Batch): readonly WaitingWrite[] {
    batch.cancelTimer();
    this.#sentBatches.delete(batchId);
    const { waiting: writes } = batch;
    batch.waiting = noWrites;
    return writes;
  }
}

/** The leader's side: processes a request frame, and returns the response frame when every command has settled. */
export async function handleForwarded(
  payload: Uint8Array,
  appendAll: (commands: readonly Command[]) => Promise<readonly WriteOutcome[]>,
): Promise<Uint8Array> {
  // Copy a small frame, whose buffer may be reused while the commands are pending. `Buffer.slice` would not copy.
  const { batch, commands } = decodeForwardRequest(
    payload.length > maxCopiedFrameBytes ? payload : new Uint8Array(payload),
  );
  const results = await appendAll(commands);
  return encodeForwardResponse({ batch, outcomes: results.map((result) => result.reply ?? toOutcome(result.error)) });
}

function toOutcome(error: unknown): Outcome {
  // `no-leader` tells the follower that nothing was done, so that it can ask the next leader.
  if (error instanceof NotAppendedError) return new DcacheError('no-leader', error.message);
  return toDcacheError(error);
}

function settle(write: WaitingWrite, outcome: Outcome): void {
  if (!(outcome instanceof DcacheError)) write.resolve(outcome);
  // `stopping` also means that the leader did not accept the command.
  else if (outcome.code === 'no-leader' || outcome.code === 'stopping')
    write.reject(new NotAppendedError(outcome.message));
  else write.reject(outcome);
}
