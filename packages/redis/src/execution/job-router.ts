import type { Clock } from '@dcache/base';
import { CommandType, DcacheError, type JobResult } from '@dcache/protocol/commands';
import type { RespServer } from '../command/command.js';
import type { Job } from '../command/job.js';
import type { JobLink } from '../node/peers.js';
import { GuestJobs } from './guest-jobs.js';
import { keyNamesOf } from './invoke.js';
import { JobQueue, notRun } from './job-queue.js';
import { commandOf } from './job-step.js';
import { SentJobs } from './sent-jobs.js';

/**
 * A blocking command that returns unserved after this time, in milliseconds, was parked at a leader. Its time limit for finding a leader
 * then begins again. Otherwise a BLPOP that has waited for an hour would fail at once in an election.
 */
const parkedMs = 1_000;

function hasRun(result: JobResult | DcacheError): boolean {
  return (
    result instanceof DcacheError || result.outcomes.length > 0 || Boolean(result.neededBytes || result.lacksScript)
  );
}

/** Brings the jobs of this node to the leader, and runs those of all nodes if this node leads. */
export class JobRouter {
  readonly #server: () => RespServer;
  readonly #queue: JobQueue;
  readonly #peers: { readonly link: JobLink; readonly sent: SentJobs } | undefined;

  /** `link` is undefined if there are no other nodes. */
  constructor(server: () => RespServer, link: JobLink | undefined, clock: Clock) {
    this.#server = server;
    const queue = new JobQueue(server);
    this.#queue = queue;
    if (!link) return;
    const barrier = (): Promise<unknown> => server().cache.readStore({ level: 'linearizable' }, () => undefined);
    const fence = (): Promise<unknown> => server().cache.write({ type: CommandType.touch, keys: [] });
    const sent = new SentJobs({ link, barrier, fence, clock });
    const guests = new GuestJobs(link, (job) => queue.run(job));
    link.onRequest = (...request) => guests.receive(...request);
    link.onLeave = (id) => guests.leave(id);
    link.onResults = (payload) => sent.receive(payload);
    link.onReceipt = (content) => sent.confirm(content);
    link.onGap = () => sent.missed();
    link.onBreak = () => {
      sent.broken();
      queue.releaseParked();
    };
    this.#peers = { link, sent };
  }

  /** Resolves when the leader has run a step of the job, or has said what the first one needs. Rejects with a `DcacheError`. */
  async run(job: Job): Promise<JobResult> {
    const { cache, clock } = this.#server();
    let sinceMs = clock.monotonicMs();
    for (;;) {
      cache.check?.();
      const startMs = clock.monotonicMs();
      const mayPark = job.stop?.isStopped === false;
      const leader = this.#peers?.link.leader ?? 'self';
      let result: JobResult | DcacheError = notRun;
      if (leader === 'other') result = await this.#send(job);
      else if (leader === 'self') result = await this.#queue.run(job);
      if (result instanceof DcacheError) throw result;
      // A result without a revision is from a receipt in the log. The leader may not have numbered its messages yet.
      if (result.outcomes.length > 0 && !result.revision) await this.#server().relay.stream?.committedDelivered();
      if (hasRun(result)) return result;
      if (mayPark && clock.monotonicMs() - startMs > parkedMs) sinceMs = clock.monotonicMs();
      await this.#peers?.link.waitForLeader(sinceMs);
    }
  }

  /** The leader does not know what a client tracks, so all keys that the job may read count as read. */
  #send(job: Job): Promise<JobResult | DcacheError> {
    for (const { commands, remember } of job.steps)
      for (const { args } of remember ? commands : []) {
        const command = commandOf(args, this.#server());
        if (command.kind === 'read' || command.runsScript) remember!(keyNamesOf(command, args));
      }
    return this.#peers!.sent.run(job);
  }
}
