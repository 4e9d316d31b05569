import { randomInt } from 'node:crypto';
import { ByteWriter, type Clock, pause } from '#base';
import {
  DcacheError,
  decodeJobResults,
  encodeJobRequest,
  entryTooLarge,
  type JobResult,
  maxTransactionBytes,
  requestOfResults,
} from '#protocol/commands';
import type { LeaderTask } from '../command/leader-task.ts';
import type { TaskLink } from '../node/task-link.ts';

/** Per-request limits on the task count and total argument size. A larger task gets its own request. */
const maxTasks = 256;
const maxBytes = 524_288;
/** The delay before querying the leader again. */
const retryDelayMs = 50;
/** How long to keep trying to determine a task's outcome after a failure. */
const outcomeTimeoutMs = 10_000;
/** The estimated encoding overhead of each argument. */
const argumentOverheadBytes = 4;
const nonceBytes = 8;

export interface SentTasksContext {
  readonly link: Pick<TaskLink, 'send' | 'term' | 'keepsWaiting'>;
  /** Resolves when this node has applied everything that is committed. */
  readonly barrier: () => Promise<unknown>;
  /** Appends a no-op log entry. Resolves once it is committed, which implies that all earlier entries are too. */
  readonly fence: () => Promise<unknown>;
  readonly clock: Clock;
}

interface SentTask {
  readonly task: LeaderTask;
  /** The term in which the task was routed. If it changes before sending, reroute: this node may now be the leader. */
  readonly term: number;
  readonly settle: (result: JobResult | DcacheError) => void;
}

type Phase = 'sent' | 'stopping' | 'uncertain' | 'ended';

interface Request {
  readonly number: number;
  readonly term: number;
  /** The request's tasks, including those that already have a result. */
  readonly tasks: readonly SentTask[];
  /** Indexes of the tasks that have no result yet. */
  readonly pendingIndexes: Set<number>;
  /** Receipts saved in case the leader's results never arrive. */
  readonly receipts: Uint8Array[];
  phase: Phase;
  /** A receipt may be missing, so the log cannot prove that a task was not applied. */
  hasGap: boolean;
}

/**
 * Sends this node's tasks to the leader. Each task is applied once and returns its result even if the leader fails,
 * because the log entry with its writes also contains a receipt with its results (see `Atomic`).
 *
 * Tasks from the same turn share a request. Until every task has a result, the request is in one of these phases:
 *
 * - `sent`: results are expected.
 * - `stopping`: the client has stopped waiting, so this node asks the leader to end the request. Results are still
 *   expected.
 * - `uncertain`: results may never arrive, because the leader or connection changed or the leader gave up on an entry.
 *   This node asks the leader to end the request, and uses receipts as results.
 * - `ended`: the leader will append nothing more for the request, but appended entries may still be applied.
 *
 * Invariant: a task is retried only if this node has applied an entry that follows all of the request's entries,
 * without seeing a receipt. That entry is either from a later term, or a fence appended after the request ended.
 * Neither a timeout nor the leader's reply is proof. Without proof, the outcome is reported as unknown after
 * `outcomeTimeoutMs`.
 *
 * Example: both followers' disks hang for 14 s. After 10 s, the leader gives up on a BLPOP's entry and sends no result
 * (uncertain). It then confirms the end (ended). The fence cannot commit before the BLPOP's entry, so this node applies
 * the receipt first and the client gets its item.
 */
export class SentTasks {
  readonly #context: SentTasksContext;
  /** Identifies this instance's requests among those of all nodes, including earlier runs of this node. */
  readonly #nonce = randomInt(1, 2 ** 48 - 1);
  /** The encoded nonce, which prefixes every receipt for this node. */
  readonly #receiptPrefix: Uint8Array = new ByteWriter(nonceBytes).u64(this.#nonce).copy();
  readonly #requests = new Map<number, Request>();
  #unsentTasks: SentTask[] = [];
  #lastRequestNumber = 0;

  constructor(context: SentTasksContext) {
    this.#context = context;
  }

  /**
   * Sends a task together with the others from this turn. Never rejects. A returned error applies to all steps. A
   * result without outcomes means that no step ran.
   */
  run(task: LeaderTask): Promise<JobResult | DcacheError> {
    return new Promise((settle) => {
      this.#unsentTasks.push({ task, term: this.#context.link.term, settle });
      if (this.#unsentTasks.length === 1) setImmediate(() => this.#flush());
    });
  }

  /** Handles a receipt in the log. */
  onReceipt(content: Uint8Array): void {
    // Every node sees all receipts. Only this node and the leader know the nonce, so one that begins with it is safe to
    // decode.
    if (this.#requests.size === 0 || Buffer.compare(content.subarray(0, nonceBytes), this.#receiptPrefix) !== 0) return;
    const request = this.#requests.get(requestOfResults(content).number);
    if (request?.phase === 'uncertain' || request?.phase === 'ended') this.#settleResults(request, content);
    else request?.receipts.push(new Uint8Array(content));
  }

  /** Handles results from the leader. Throws a `BytesError` if they are malformed. */
  receive(payload: Uint8Array): void {
    const { nonce, number } = requestOfResults(payload);
    const request = nonce === this.#nonce ? this.#requests.get(number) : undefined;
    if (!request) return;
    const hasEnded = this.#settleResults(request, payload);
    // The leader replies once per request, so any remaining results can come only from the log.
    this.#fallBackToReceipts(request, hasEnded ? 'ended' : 'uncertain');
  }

  /** Call when the leader changes or the connection to it closes. */
  onLinkBroken(): void {
    for (const request of this.#requests.values()) this.#fallBackToReceipts(request, 'uncertain');
  }

  /** Call when log entries were skipped, such as by a snapshot. A missing receipt then proves nothing. */
  onLogGap(): void {
    for (const request of this.#requests.values()) request.hasGap = true;
  }

  #flush(): void {
    let batch: SentTask[] = [];
    let batchBytes = 0;
    for (const sentTask of this.#unsentTasks.splice(0)) {
      const { task, term, settle } = sentTask;
      let bytes = 0;
      for (const { commands } of task.steps)
        for (const { args } of commands) for (const arg of args) bytes += arg.length + argumentOverheadBytes;
      if (term !== this.#context.link.term) settle({ outcomes: [] });
      else if (bytes > maxTransactionBytes) settle(entryTooLarge(bytes, maxTransactionBytes));
      // A request's results arrive together, so a blocking command gets its own request to avoid delaying others.
      else if (task.stop) this.#send([sentTask]);
      else {
        if (batch.length === maxTasks || batchBytes + bytes > maxBytes) {
          this.#send(batch);
          batch = [];
          batchBytes = 0;
        }
        batch.push(sentTask);
        batchBytes += bytes;
      }
    }
    this.#send(batch);
  }

  #send(sentTasks: readonly SentTask[]): void {
    const [first] = sentTasks;
    if (!first) return;
    const { term, task } = first;
    const number = ++this.#lastRequestNumber;
    const tasks = sentTasks.map((sentTask) => sentTask.task);
    if (!this.#context.link.send(encodeJobRequest({ number, term, nonce: this.#nonce, jobs: tasks }))) {
      for (const { settle } of sentTasks) settle({ outcomes: [] });
      return;
    }
    const request: Request = {
      number,
      term,
      tasks: sentTasks,
      pendingIndexes: new Set(sentTasks.keys()),
      receipts: [],
      phase: 'sent',
      hasGap: false,
    };
    this.#requests.set(number, request);
    // Only a blocking command has a stop signal, and it is the only task in its request.
    if (task.stop?.isStopped) this.#enterPhase(request, 'stopping');
    else if (task.stop)
      task.stop.onStop = () => {
        if (request.phase === 'sent') this.#enterPhase(request, 'stopping');
      };
  }

  /** Settles the tasks that have a result in `content`. Returns whether the leader has ended the request. */
  #settleResults(request: Request, content: Uint8Array): boolean {
    // Copy the content, because the frame's buffer is reused.
    const { results, isEnd } = decodeJobResults(new Uint8Array(content));
    for (const [at, result] of results) if (request.pendingIndexes.delete(at)) request.tasks[at]!.settle(result);
    if (request.pendingIndexes.size === 0) this.#requests.delete(request.number);
    return isEnd;
  }

  #fallBackToReceipts(request: Request, phase: 'uncertain' | 'ended'): void {
    this.#applyReceipts(request);
    if (request.phase !== 'ended') this.#enterPhase(request, phase);
  }

  #applyReceipts(request: Request): void {
    if (request.pendingIndexes.size > 0)
      for (const content of request.receipts.splice(0)) this.#settleResults(request, content);
  }

  /** Sets the phase. When a request first leaves `sent`, this also starts determining its outcome. */
  #enterPhase(request: Request, phase: Exclude<Phase, 'sent'>): void {
    const isLeavingSent = request.phase === 'sent';
    request.phase = phase;
    if (isLeavingSent && request.pendingIndexes.size > 0) void this.#determineOutcome(request);
  }

  /** Ends a request, and finds out which tasks were applied. */
  async #determineOutcome(request: Request): Promise<void> {
    const { clock } = this.#context;
    const startedAtMs = clock.monotonicMs();
    let isProved = false;
    while (request.pendingIndexes.size > 0) {
      isProved = await this.#tryProveOutcome(request).catch(() => false);
      if (isProved) break;
      const keepsTrying = this.#context.link.keepsWaiting?.() ?? clock.monotonicMs() - startedAtMs <= outcomeTimeoutMs;
      if (!keepsTrying) break;
      await pause(clock, retryDelayMs);
    }
    this.#applyReceipts(request);
    this.#requests.delete(request.number);
    const unknownOutcomeError = new DcacheError(
      'unknown-outcome',
      'the leader that received this command failed or cannot commit it',
    );
    for (const at of request.pendingIndexes)
      request.tasks[at]!.settle(isProved && !request.hasGap ? { outcomes: [] } : unknownOutcomeError);
  }

  /**
   * Makes one attempt to establish a request's outcome. Resolves with true if this node has applied all of the
   * request's log entries that will ever be applied.
   */
  async #tryProveOutcome({ number, term, phase }: Request): Promise<boolean> {
    const { link, barrier, fence } = this.#context;
    // Term 0 means that no leader is known.
    if (link.term === 0) return false;
    if (link.term === term && phase !== 'ended') {
      // A request without tasks asks the leader to end the request with the same number.
      link.send(encodeJobRequest({ number, term, nonce: this.#nonce, jobs: [] }));
      return false;
    }
    // A new leader needs no fence: its barrier covers an entry from its own term, and no entry from an earlier term can
    // follow that entry (Raft §5.4.2).
    if (link.term === term) await fence();
    await barrier();
    return true;
  }
}
