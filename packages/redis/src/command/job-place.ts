import type { JobOutcome, JobRequest, RemoteJob } from '@dcache/protocol/commands';

/** A result of a request, with the place of the job there. */
export type KnownOutcome = readonly [job: number, outcome: JobOutcome];

/** The work that another node has given to this one, the leader. */
export interface GuestRequest extends Pick<JobRequest, 'nonce' | 'number' | 'term'> {
  /** Whether the sender has given up. Then jobs that have not run yet must not run any more. */
  isEnded: boolean;
  /** Resolves with the results of all jobs. A result that is not known is missing. */
  settled: Promise<readonly KnownOutcome[]>;
}

/** A job of another node: its request, and its place there. */
export interface Guest {
  readonly request: GuestRequest;
  readonly at: number;
}

/** Where a job comes from, or may go to. */
export interface JobPlace {
  /** The same work for the leader. */
  readonly remote?: RemoteJob | undefined;
  /** Set for the work of another node. */
  readonly guest?: Guest | undefined;
}
