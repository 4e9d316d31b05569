import type { JobRequest, JobStep, RemoteJob } from '@dcache/protocol/commands';

/** Consecutive commands of one connection that the leader runs, because at least one of them reads before it writes. */
export interface LeaderTask extends RemoteJob {
  readonly steps: readonly TrackedStep[];
  /** Reserves memory for the replies, in bytes. Returns false if there is too little. */
  readonly fits: (bytes: number) => boolean;
  readonly stop?: TaskStop | undefined;
  /** Set for a task of another node: its request, and its place there. */
  readonly guest?: { readonly request: Pick<JobRequest, 'nonce' | 'number' | 'term'>; readonly at: number } | undefined;
}

export interface TrackedStep extends JobStep {
  /** Set if the client tracks the keys that this step reads. */
  readonly remember?: ((names: readonly string[]) => void) | undefined;
}

/** Ends the wait of a task. The task of another node does not begin any more. */
export class TaskStop {
  isStopped = false;
  /** Set by the place that has the task now. */
  onStop: () => void = () => {};

  stop(): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.onStop();
  }
}
