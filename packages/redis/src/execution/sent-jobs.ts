import { randomInt } from 'node:crypto';
import { ByteWriter, type Clock, pause } from '@dcache/base';
import {
  DcacheError,
  decodeJobResults,
  encodeJobRequest,
  entryTooLarge,
  type JobResult,
  maxTransactionBytes,
  requestOfResults,
} from '@dcache/protocol/commands';
import type { Job } from '../command/job.js';
import type { JobLink } from '../node/peers.js';

/** Limits for one request: the number of its jobs, and the size of their arguments in bytes. A larger job is alone. */
const maxJobs = 256;
const maxBytes = 524_288;
/** Pause before the leader is asked again, in milliseconds. */
const retryMs = 50;
/** Maximum time for which the result of a job may stay unknown after a failure, in milliseconds. */
const maxUnknownMs = 10_000;

export interface SentJobsParts {
  readonly link: Pick<JobLink, 'send' | 'term'>;
  /** Resolves when this node has applied everything that is in the log. */
  readonly barrier: () => Promise<unknown>;
  readonly clock: Clock;
}

interface Sent {
  readonly job: Job;
  /** The term in which the form of the job was chosen. */
  readonly term: number;
  readonly settle: (result: JobResult | DcacheError) => void;
}

interface Request {
  readonly number: number;
  readonly term: number;
  readonly all: readonly Sent[];
  /** The places of the jobs without a result. */
  readonly open: Set<number>;
  /** They are only read if the answer is missing. */
  readonly receipts: Uint8Array[];
  isAsking: boolean;
  /** The answer may be lost. */
  isBroken: boolean;
  /** The leader has said that it will do nothing more. */
  isEnded: boolean;
  /** A receipt may be missing. */
  hasGap: boolean;
}

/**
 * The jobs that this node gives to the leader. Each is applied once, and its client gets its result, also if the leader fails: the
 * entry of the log that has the writes also has the results (see `Atomic`). If the answer is missing, this node waits until no entry
 * of that leader can follow. A job without a receipt by then was not applied.
 */
export class SentJobs {
  readonly #parts: SentJobsParts;
  readonly #nonce = randomInt(1, 2 ** 48 - 1);
  /** The same as bytes. */
  readonly #secret: Uint8Array = new ByteWriter(8).u64(this.#nonce).copy();
  readonly #requests = new Map<number, Request>();
  #waiting: Sent[] = [];
  #number = 0;

  constructor(parts: SentJobsParts) {
    this.#parts = parts;
  }

  /** Sends a job with the others of this turn. Never rejects. An error concerns all steps. */
  run(job: Job): Promise<JobResult | DcacheError> {
    return new Promise((settle) => {
      if (this.#waiting.push({ job, term: this.#parts.link.term, settle }) === 1) setImmediate(() => this.#flush());
    });
  }

  /** Handles a receipt in the log. */
  confirm(content: Uint8Array): void {
    // Only this node and the leader know the nonce, so no client can have chosen the rest.
    if (this.#requests.size === 0 || Buffer.compare(content.subarray(0, 8), this.#secret) !== 0) return;
    const request = this.#requests.get(requestOfResults(content).number);
    if (request?.isBroken) this.receive(content);
    else request?.receipts.push(new Uint8Array(content));
  }

  /** Handles results of the leader. Throws a `BytesError`. */
  receive(payload: Uint8Array): void {
    const { nonce, number } = requestOfResults(payload);
    const request = nonce === this.#nonce ? this.#requests.get(number) : undefined;
    if (!request) return;
    // Copied, because the memory of the frame is reused.
    const { results, isEnd } = decodeJobResults(new Uint8Array(payload));
    for (const [at, result] of results) if (request.open.delete(at)) request.all[at]!.settle(result);
    request.isEnded ||= isEnd;
    if (request.open.size === 0) this.#requests.delete(number);
    else if (isEnd) this.#recover(request);
  }

  /** There is another leader, or the connection to the leader has ended. */
  broken(): void {
    for (const request of this.#requests.values()) this.#recover(request);
  }

  /** Receipts may have been missed. */
  missed(): void {
    for (const request of this.#requests.values()) request.hasGap = true;
  }

  #flush(): void {
    let together: Sent[] = [];
    let allBytes = 0;
    for (const sent of this.#waiting.splice(0)) {
      const { job, term, settle } = sent;
      let bytes = 0;
      for (const { commands } of job.steps)
        for (const { args } of commands) for (const one of args) bytes += one.length + 4;
      if (term !== this.#parts.link.term) settle({ outcomes: [] });
      else if (bytes > maxTransactionBytes) settle(entryTooLarge(bytes, maxTransactionBytes));
      // The results of a request come together, so a job that waits has its own.
      else if (job.stop) this.#send([sent]);
      else {
        if (together.length === maxJobs || allBytes + bytes > maxBytes) {
          this.#send(together);
          [together, allBytes] = [[], 0];
        }
        together.push(sent);
        allBytes += bytes;
      }
    }
    this.#send(together);
  }

  #send(all: readonly Sent[]): void {
    const [first] = all;
    if (!first) return;
    const { term, job } = first;
    const number = ++this.#number;
    const jobs = all.map((one) => one.job);
    if (!this.#parts.link.send(encodeJobRequest({ number, term, nonce: this.#nonce, jobs }))) {
      for (const { settle } of all) settle({ outcomes: [] });
      return;
    }
    const flags = { isAsking: false, isBroken: false, isEnded: false, hasGap: false };
    const request: Request = { number, term, all, open: new Set(all.keys()), receipts: [], ...flags };
    this.#requests.set(number, request);
    if (job.stop?.isStopped) void this.#ask(request);
    else if (job.stop) job.stop.onStop = () => void this.#ask(request);
  }

  #recover(request: Request): void {
    request.isBroken = true;
    for (const content of request.receipts.splice(0)) this.receive(content);
    void this.#ask(request);
  }

  /** Ends a request, and finds out which jobs were applied. */
  async #ask(request: Request): Promise<void> {
    if (request.isAsking) return;
    request.isAsking = true;
    const { link, barrier, clock } = this.#parts;
    const { number, term, open } = request;
    const untilMs = clock.monotonicMs() + maxUnknownMs;
    while (open.size > 0) {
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
    this.#recover(request);
    this.#requests.delete(number);
    const unknown = new DcacheError('unknown-outcome', 'the leader that had this command has failed');
    for (const at of open) request.all[at]!.settle(request.hasGap ? unknown : { outcomes: [] });
  }
}
