import type { Replica } from '../replica/replica.ts';
import type { Network, NetworkHost } from './network.ts';

/** The node's interface to its components. Call `advance` before each change to the replica, and `changed` after it. */
export interface Host extends NetworkHost {
  readonly replica: Replica;
  readonly network: Network;
  readonly isClosed: boolean;
  /** Resolves when the node has received the cluster's data. */
  readonly ready: Promise<void>;
  /** Monotonic milliseconds for reads. The result may be cached unless `deadlineMs` is near (`time/clock.ts`). */
  readonly now: (deadlineMs?: number) => number;
  /** Reports the time to the replica. */
  advance(): void;
  /**
   * Call this after each change. Runs the listeners, and schedules the change to be sent with the others from this
   * turn.
   */
  changed(): void;
  /** Sends the published records immediately. */
  flush(): void;
  /** Updates the time, runs `action`, and then sends the messages and emits the events that it has caused. */
  run(action: () => void): void;
}
