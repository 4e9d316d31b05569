import { withoutStack } from '#base';
import {
  DcacheError,
  decodeJobRequest,
  encodeJobResults,
  type JobResult,
  type JobResults,
  type StepOutcome,
} from '#protocol/commands';
import type { RespServer } from '../command/command.ts';
import { type LeaderTask, StopSignal } from '../command/leader-task.ts';
import type { SendResults, TaskLink } from '../node/task-link.ts';
import { unreservedBytes } from './run-task.ts';

/**
 * The number of cancelled requests to remember. After a reconnect, a cancellation can overtake its request. The sender
 * then retries the tasks, so the late request must not run.
 */
const maxCancelledIds = 10_000;

/** For each task: its position in the request, its result, and its client's RESP version. */
type Results = JobResults<2 | 3>['results'];
/** Sends a request's results. `isEnd`, true by default, promises that nothing more will be appended for it. */
type FinishRequest = (results: Results, isEnd?: boolean) => ReturnType<SendResults>;

interface Request {
  /** The ID of the sending node. */
  readonly from: number;
  readonly stopSignals: readonly StopSignal[];
  /** Sends results on the connection that the sender used last, because earlier connections may be closed. */
  finish: FinishRequest;
}

/**
 * Handles guest tasks on the leader. These are tasks that other nodes have forwarded through `SentTasks`. Runs them,
 * sends their results back, and stops them if their sender cancels the request or disconnects.
 */
export class GuestTasks {
  readonly #link: Pick<TaskLink, 'term' | 'leader'>;
  readonly #run: (task: LeaderTask) => Promise<JobResult | DcacheError>;
  readonly #requests = new Map<string, Request>();
  readonly #cancelledIds = new Set<string>();

  constructor(link: Pick<TaskLink, 'term' | 'leader'>, run: (task: LeaderTask) => Promise<JobResult | DcacheError>) {
    this.#link = link;
    this.#run = run;
  }

  /** Handles a task request. A request without tasks cancels the original. Throws a `BytesError` if it is malformed. */
  receive(payload: Uint8Array, sendResults: SendResults, from: number): void {
    // Copy the payload, because the frame's buffer is reused.
    const { jobs: tasks, nonce, number, term } = decodeJobRequest(new Uint8Array(payload));
    const id = `${nonce}:${number}`;
    const finish: FinishRequest = (results, isEnd = true) =>
      sendResults(encodeJobResults({ nonce, number, isEnd, results }));
    if (tasks.length === 0) return this.#cancel(id, finish);
    if (this.#cancelledIds.has(id)) return;
    // Results without outcomes tell the sender that nothing ran, so it can route the tasks again.
    if (this.#link.leader !== 'self' || this.#link.term !== term) {
      void finish(tasks.map(({ version }, at) => [at, { outcomes: [] }, version]));
      return;
    }
    const request = { nonce, number, term };
    const stopSignals = tasks.map(() => new StopSignal());
    const taskResults = tasks.map((task, at) =>
      this.#run({
        ...task,
        tryReserve: (bytes) => bytes <= task.maxBytes,
        stop: stopSignals[at],
        guest: { request, at },
      }),
    );
    // Omit tasks with an unknown outcome. Their sender then finds the real outcome from the receipts in the log.
    const finalResults = Promise.all(taskResults).then((results) =>
      results.flatMap((result, at): Results => {
        const code = result instanceof DcacheError ? result.code : undefined;
        if (code === 'unknown-outcome') return [];
        const reportedResult = code === 'stopping' ? { outcomes: [] } : result;
        return [[at, reportedResult, tasks[at]!.version]];
      }),
    );
    const activeRequest: Request = { from, stopSignals, finish };
    this.#requests.set(id, activeRequest);
    void finalResults.then(async (results) => {
      // Keep the request until its results are sent, or the reply to a cancellation could overtake them.
      const isEnd = results.length === tasks.length;
      await activeRequest.finish(results, isEnd);
      this.#requests.delete(id);
    });
  }

  /** Stops a disconnected node's tasks, so that no items are popped for clients that can no longer receive them. */
  stopTasksFrom(nodeId: number): void {
    for (const { from, stopSignals } of this.#requests.values())
      if (from === nodeId) for (const signal of stopSignals) signal.stop();
  }

  /** Stops a running request, which then sends its results. For an unknown request, confirms that it will not run. */
  #cancel(id: string, finish: FinishRequest): void {
    const activeRequest = this.#requests.get(id);
    if (activeRequest) {
      for (const signal of activeRequest.stopSignals) signal.stop();
      activeRequest.finish = finish;
      return;
    }
    this.#cancelledIds.add(id);
    for (const oldest of this.#cancelledIds)
      if (this.#cancelledIds.size > maxCancelledIds) this.#cancelledIds.delete(oldest);
    void finish([]);
  }
}

/** A receipt omits read replies if the task's replies total more than this. */
const maxReadReceiptBytes = 8_192;
const lostReadError = withoutStack(new DcacheError('busy', 'the leader failed while running this read; send it again'));
const lostReplyError = withoutStack(
  new DcacheError('unknown-outcome', 'the command ran, but its reply was lost when the leader failed'),
);

/** A finished task and its results. */
interface CompletedTask {
  readonly queued: { readonly task: LeaderTask };
  readonly outcomes: readonly StepOutcome[];
  /** The total size of the replies. */
  readonly bytes: number;
  /** Whether the task wrote or queued a side effect. Other tasks can run again, so they need no receipt. */
  readonly hasEffect: boolean;
}

/**
 * Builds a transaction's receipts, which record the results of guest tasks in the log in case the leader fails before
 * replying. Receipts enlarge every node's log, so large replies are replaced with errors. The limit is lower for reads,
 * which can be retried.
 */
export function receiptsOf(completedTasks: readonly CompletedTask[], server: RespServer): readonly Uint8Array[] {
  const requests = new Map<NonNullable<LeaderTask['guest']>['request'], Results[number][]>();
  for (const { queued, outcomes, bytes, hasEffect } of completedTasks) {
    const { guest, steps } = queued.task;
    if (!guest || !hasEffect) continue;
    const receiptOutcomes = outcomes.map((outcome, at) => {
      const { kind, commands } = steps[at]!;
      const isRead = kind === 'single' && server.commandNamed(commands[0]!.args[0]!)?.kind === 'read';
      if (isRead && bytes > maxReadReceiptBytes) return lostReadError;
      // Primitive replies, such as counts, are always kept.
      return bytes > unreservedBytes && typeof outcome === 'object' ? lostReplyError : outcome;
    });
    const results = requests.get(guest.request) ?? [];
    results.push([guest.at, { outcomes: receiptOutcomes }, queued.task.version]);
    requests.set(guest.request, results);
  }
  return [...requests].map(([{ nonce, number }, results]) =>
    encodeJobResults({ nonce, number, isEnd: false, results }),
  );
}
