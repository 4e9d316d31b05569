import type { JobRequest, JobStep, RemoteJob } from '#protocol/commands';

/**
 * Consecutive commands from one connection that must run on the leader, because at least one of them reads before it
 * writes.
 */
export interface LeaderTask extends RemoteJob {
  readonly steps: readonly TrackedStep[];
  /** Reserves memory for the replies. Returns false if not enough is available. */
  readonly tryReserve: (bytes: number) => boolean;
  /** Cancels the task. Set for blocking commands, and for tasks from other nodes. */
  readonly stop?: StopSignal | undefined;
  /** Set for a task from another node: its request, and its index in that request. */
  readonly guest?: { readonly request: Pick<JobRequest, 'nonce' | 'number' | 'term'>; readonly at: number } | undefined;
}

/** A command or transaction within a task. */
export interface TrackedStep extends JobStep {
  /** Records the keys that this step reads. Set only if the client uses CLIENT TRACKING. */
  readonly trackKeys?: ((names: readonly string[]) => void) | undefined;
}

/** A cancellation signal that ends a task's wait. It also prevents a task from another node from starting. */
export class StopSignal {
  isStopped = false;
  /** Set by whichever component currently holds the task. */
  onStop: () => void = () => {};

  stop(): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.onStop();
  }
}
