import { randomInt } from 'node:crypto';
import { ByteWriter, type Clock, pause } from '@dcache/base';
import {
  DcacheError,
  decodeJobResults,
  encodeJobRequest,
  type JobOutcome,
  type JobResults,
  type RemoteJob,
} from '@dcache/protocol/commands';
import type { JobLink } from '../node/peers.js';

/** Limits for one request: the number of its jobs, and the size of their arguments in bytes. */
const maxJobs = 256;
const maxBytes = 262_144;
/** Pause before the leader is asked again, in milliseconds. */
const retryMs = 50;
/** Maximum time for which the result of a job may stay unknown after a failure, in milliseconds. */
const maxUnknownMs = 10_000;
/** A leader that runs no jobs is not asked again for this time, in milliseconds. */
const restMs = 5_000;

/** Work of a client that the leader can do. */
export interface Sendable {
  readonly remote?: RemoteJob | undefined;
  /** Called with the result, unless the job has to run here. */
  readonly settle: (outcome: Exclude<JobOutcome, 'declined'>) => void;
}

export interface SentJobsParts {
  readonly link: Pick<JobLink, 'send' | 'term'>;
  /** Resolves when this node has applied everything that is in the log. */
  readonly barrier: () => Promise<unknown>;
  readonly clock: Clock;
}

interface Request<Job> {
  readonly number: number;
  readonly term: number;
  readonly jobs: Map<number, Job>;
  isRecovering: boolean;
  /** The leader has said that it will do nothing more. */
  isEnded: boolean;
  /** A receipt may be missing. */
  hasGap: boolean;
}

/**
 * Scripts and transactions that this node gives to the leader, because other nodes write the same keys. There, all of them
 * run one after the other, instead of making each other run again.
 *
 * Each is applied once, and its client gets its result, also if the leader fails: the entry of the log that has the writes
 * also has the results (see `Atomic`). If the answer is missing, this node waits until no entry of that leader can
 * follow. A job without a receipt by then was not applied, and runs again.
 */
export class SentJobs<Job extends Sendable> {
  readonly #parts: SentJobsParts;
  readonly #runHere: (jobs: readonly Job[]) => void;
  readonly #nonce = randomInt(1, 2 ** 48 - 1);
  /** The same as bytes. */
  readonly #secret: Uint8Array = new ByteWriter(8).u64(this.#nonce).copy();
  readonly #requests = new Map<number, Request<Job>>();
  #number = 0;
  #restsUntilMs = 0;

  /** `runHere` is called with the jobs that the leader has not done. */
  constructor(parts: SentJobsParts, runHere: (jobs: readonly Job[]) => void) {
    this.#parts = parts;
    this.#runHere = runHere;
  }

  /** Sends the first jobs to the leader. Returns how many of them it has sent. */
  send(jobs: readonly Job[]): number {
    const { link, clock } = this.#parts;
    const { term } = link;
    if (term === 0 || clock.monotonicMs() < this.#restsUntilMs) return 0;
    const sent: Job[] = [];
    const remote: RemoteJob[] = [];
    let bytes = 0;
    for (const job of jobs) {
      if (!job.remote || sent.length === maxJobs) break;
      bytes += job.remote.commands.reduce((sum, { args }) => args.reduce((all, one) => all + one.length, sum), 0);
      if (bytes > maxBytes) break;
      sent.push(job);
      remote.push(job.remote);
    }
    const number = ++this.#number;
    if (sent.length === 0 || !link.send(encodeJobRequest({ number, term, nonce: this.#nonce, jobs: remote }))) return 0;
    this.#requests.set(number, {
      number,
      term,
      jobs: new Map(sent.entries()),
      isRecovering: false,
      isEnded: false,
      hasGap: false,
    });
    return sent.length;
  }

  /** Handles a receipt in the log. */
  confirm(content: Uint8Array): void {
    // Only this node and the leader know the nonce, so no client can have chosen the rest.
    if (this.#requests.size > 0 && Buffer.compare(content.subarray(0, 8), this.#secret) === 0) this.receive(content);
  }

  /** Handles results of the leader. Throws a `BytesError`. */
  receive(payload: Uint8Array): void {
    const results = decodeJobResults(payload);
    const request = results.nonce === this.#nonce ? this.#requests.get(results.number) : undefined;
    if (request) this.#settle(request, results);
  }

  /** There is another leader, or the connection to the leader has ended. */
  broken(): void {
    for (const request of this.#requests.values()) void this.#recover(request);
  }

  /** Receipts may have been missed. */
  missed(): void {
    for (const request of this.#requests.values()) request.hasGap = true;
  }

  #settle(request: Request<Job>, { outcomes, isEnd }: JobResults): void {
    const declined: Job[] = [];
    for (const [at, outcome] of outcomes) {
      const job = request.jobs.get(at);
      if (!job) continue;
      request.jobs.delete(at);
      if (outcome === 'declined') declined.push(job);
      else job.settle(outcome);
    }
    if (declined.length > 0) {
      const { link, clock } = this.#parts;
      if (declined.length === outcomes.length && link.term === request.term)
        this.#restsUntilMs = clock.monotonicMs() + restMs;
      this.#runHere(declined);
    }
    request.isEnded ||= isEnd;
    if (request.jobs.size === 0) this.#requests.delete(request.number);
    else if (isEnd) void this.#recover(request);
  }

  /** Finds out which jobs were applied, and runs the others here. */
  async #recover(request: Request<Job>): Promise<void> {
    if (request.isRecovering) return;
    request.isRecovering = true;
    const { link, barrier, clock } = this.#parts;
    const { number, term, jobs } = request;
    const untilMs = clock.monotonicMs() + maxUnknownMs;
    while (jobs.size > 0) {
      if (request.isEnded || (link.term !== 0 && link.term !== term)) {
        // Entries of an earlier term cannot follow those of this one. (Raft §5.4.2)
        const isDone = await barrier().then(
          () => true,
          () => false,
        );
        if (isDone) break;
      } else if (link.term === term) link.send(encodeJobRequest({ number, term, nonce: this.#nonce, jobs: [] }));
      if (clock.monotonicMs() > untilMs) {
        request.hasGap = true;
        break;
      }
      await pause(clock, retryMs);
    }
    this.#requests.delete(number);
    const left = [...jobs.values()];
    jobs.clear();
    if (left.length === 0) return;
    if (!request.hasGap) return this.#runHere(left);
    for (const job of left)
      job.settle(new DcacheError('unknown-outcome', 'the leader that ran this script or transaction has failed'));
  }
}
