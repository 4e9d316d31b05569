import type { Clock } from '@dcache/base';
import { Gathering } from '@dcache/base';
import type { JobOutcome, RemoteJob } from '@dcache/protocol/commands';
import { NotAppendedError, type Reply, toDcacheError } from '@dcache/protocol/commands';
import type { Entries, RespServer } from '../command/command.js';
import type { JobPlace } from '../command/job-place.js';
import type { JobLink } from '../node/peers.js';
import { checkRefused, textOf } from '../syntax/arguments.js';
import { Declined, GuestJobs, isUnknownScript, receiptsFor } from './guest-jobs.js';
import { isOverfull, type Outcome, runBatch, UndoneError } from './job-batch.js';
import { resend } from './script-sharing.js';
import { SentJobs } from './sent-jobs.js';
import { transact } from './transact.js';

/** Maximum number of jobs in one log entry. */
const maxTogether = 256;

/** Time for which jobs go to the leader after a failure here, in milliseconds. */
const busyMs = 2_000;

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

interface Job extends JobPlace {
  readonly run: (entries: Entries) => unknown;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
  settle(outcome: Exclude<JobOutcome, 'declined'>): void;
}

/**
 * Runs the scripts and other changes of all clients of a node one after the other. Changes that wait together are
 * written to the log as one transaction. Otherwise a hundred clients that count on one key would force each other to
 * retry. If other nodes write the same keys, the leader runs the changes of all nodes together.
 */
export class JobQueue {
  readonly #server: () => RespServer;
  readonly #sent: SentJobs<Job> | undefined;
  #jobs: Job[] = [];
  #isWorking = false;
  readonly #gathering: Gathering;
  /** Whether the last jobs have changed anything. */
  #hasWritten = false;
  /** The numbers of jobs in the next log entries, because some cannot be together with others. */
  #sizes: number[] = [];
  /** Until then, other nodes probably write the same keys. */
  #busyUntilMs = 0;

  /**
   * `link` is undefined if there are no other nodes. With `isBusy`, the leader always gets the changes.
   */
  constructor(server: () => RespServer, link: JobLink | undefined, clock: Clock, isBusy = false) {
    this.#server = server;
    this.#gathering = new Gathering(clock);
    if (isBusy) this.#busyUntilMs = Number.POSITIVE_INFINITY;
    if (!link) return;
    const barrier = (): Promise<unknown> => server().cache.look({ level: 'linearizable' }, () => undefined);
    const sent = new SentJobs<Job>({ link, barrier, clock }, (jobs) => {
      for (const job of jobs) this.#add(withoutRemote(job));
    });
    const guests = new GuestJobs(server, link);
    link.onRequest = (payload, answer) => guests.receive(payload, answer);
    link.onResults = (payload) => sent.receive(payload);
    link.onReceipt = (content) => sent.confirm(content);
    link.onBreak = () => sent.broken();
    link.onGap = () => sent.missed();
    this.#sent = sent;
  }

  run<Result>(run: (entries: Entries) => Result, place: JobPlace = {}): Promise<Result> {
    return new Promise((resolve, reject) => {
      const job: Job = {
        remote: place.remote,
        guest: place.guest,
        run,
        resolve: resolve as (result: unknown) => void,
        reject,
        settle: (outcome) => {
          if (isUnknownScript(outcome)) {
            tellScripts(place.remote!, this.#server());
            this.#add(withoutRemote(job));
          } else if (outcome instanceof Error) reject(outcome);
          else job.resolve(place.remote!.kind === 'single' ? outcome[0] : outcome);
        },
      };
      this.#add(job);
    });
  }

  #add(job: Job): void {
    this.#jobs.push(job);
    if (this.#isWorking) return;
    this.#isWorking = true;
    // Waits for the other jobs of this turn.
    setImmediate(() => void this.#work());
  }

  async #work(): Promise<void> {
    const { cache, clock } = this.#server();
    while (this.#jobs.length > 0) {
      const sent = clock.monotonicMs() < this.#busyUntilMs ? (this.#sent?.send(this.#jobs) ?? 0) : 0;
      if (sent > 0) {
        this.#jobs.splice(0, sent);
        continue;
      }
      // The log sees these jobs as one command, so it cannot wait for more of them. Jobs that only read do not use it.
      while (this.#hasWritten && this.#sizes.length === 0 && this.#gathering.expectsMore(this.#jobs.length))
        await nextTurn();
      const most = this.#sizes.shift() ?? maxTogether;
      const jobs = this.#jobs.splice(0, this.#jobs.length > 1 && isOverfull(cache) ? 1 : most);
      const hasGuests = jobs.some(({ guest }) => guest);
      let outcomes: readonly Outcome[] = [];
      let term = 0;
      try {
        const done = await transact(
          this.#server(),
          [],
          (entries, overlay) => {
            term = cache.jobs?.term ?? 0;
            outcomes = runBatch(jobs, entries, overlay, clock);
            this.#hasWritten = overlay.isChanged;
          },
          // The work of other nodes must end with the term in which it has run, because they run it again then.
          (command) => (hasGuests ? cache.jobs!.append(command, term) : cache.write(command)),
          () => (hasGuests ? receiptsOf(jobs, outcomes) : []),
        );
        if (done!.failures > 0) this.#busyUntilMs = Math.max(this.#busyUntilMs, clock.monotonicMs() + busyMs);
        if (done!.isRefused && jobs.length > 1) {
          // The cache has refused all of them together.
          this.#again(jobs, new Array(jobs.length).fill(1));
          continue;
        }
        if (outcomes.length < jobs.length) this.#jobs = [...jobs.slice(outcomes.length), ...this.#jobs];
        for (let at = 0; at < outcomes.length; at++) settle(jobs[at]!, outcomes[at]!, done!.refused);
      } catch (error) {
        this.#failed(jobs, error, hasGuests);
      }
      // Scripts could use all the time, but other clients and the log need some.
      const { slices } = this.#server().resources;
      if (!slices.hasTime) await slices.next();
    }
    this.#isWorking = false;
  }

  /** Nothing of the jobs was done. */
  #failed(jobs: readonly Job[], error: unknown, hasGuests: boolean): void {
    if (error instanceof UndoneError) {
      this.#again(jobs, error.place === 0 ? [1] : [error.place, 1]);
      return;
    }
    if (jobs.length > 1 && toDcacheError(error).code === 'too-large') {
      // Their writes together exceed an entry of the log.
      this.#again(jobs, new Array(jobs.length).fill(1));
      return;
    }
    const isOver = hasGuests && error instanceof NotAppendedError;
    if (isOver) this.#jobs = [...jobs.filter(({ guest }) => !guest), ...this.#jobs];
    for (const job of jobs) if (!isOver || job.guest) job.reject(isOver ? new Declined() : error);
  }

  /** Runs the jobs next, in log entries with these numbers of jobs. */
  #again(jobs: readonly Job[], sizes: readonly number[]): void {
    this.#jobs = [...jobs, ...this.#jobs];
    this.#sizes = [...sizes, ...this.#sizes];
  }
}

/** Sends the scripts of a job to the other nodes. The leader does not know one of them, because it has restarted. */
function tellScripts({ commands }: RemoteJob, server: RespServer): void {
  for (const { args } of commands) {
    const script = args[1] && server.scripts.get(textOf(args[1]));
    if (script) resend(script, server);
  }
}

function withoutRemote(job: Job): Job {
  return { ...job, remote: undefined };
}

/** The receipts for the work of other nodes that is in this transaction. */
function receiptsOf(jobs: readonly Job[], outcomes: readonly Outcome[]): readonly Uint8Array[] {
  return receiptsFor(
    outcomes.flatMap(({ result, error }, at) => {
      const { guest } = jobs[at]!;
      return guest && error === undefined ? [{ guest, outcome: result as JobOutcome }] : [];
    }),
  );
}

function settle(job: Job, { names, result, error }: Outcome, refused: ReadonlyMap<string, Reply>): void {
  try {
    if (error !== undefined) throw error;
    if (refused.size > 0) for (const [name, reply] of refused) if (!names || names.includes(name)) checkRefused(reply);
    job.resolve(result);
  } catch (fault) {
    job.reject(fault);
  }
}
