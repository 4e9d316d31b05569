import type { Caller } from '#base';

/** Sends encoded results to the requesting node. Returns a promise, which never rejects, if it has to wait. */
export type SendResults = (payload: Uint8Array) => Promise<void> | undefined;

/**
 * Carries task requests to the leader and results back. A task is a group of commands that must run on the leader,
 * because they read before they write. The host node implements the link and treats all payloads as opaque bytes.
 * `TaskRouter` assigns the `on...` callbacks.
 */
export interface TaskLink {
  /** The Raft term of the current leader, or 0 if no leader is known. */
  readonly term: number;
  /** Whether to keep waiting for a task's outcome after a failure. Returns undefined to use the normal timeout. */
  keepsWaiting?(): boolean | undefined;
  readonly leader: 'self' | 'other' | 'none';
  /** Resolves when a task that has waited since `sinceMs` should try again. Rejects when it has waited too long. */
  waitForLeader(sinceMs: number, caller?: Caller): Promise<void>;
  /**
   * Sends a request to the leader. Returns false if there is no remote leader, or if the connection to it is down or
   * congested.
   */
  send(request: Uint8Array): boolean;
  /** Called on the leader for each request. `from` is the sender's ID. `payload` is valid only during the call. */
  onRequest: (payload: Uint8Array, sendResults: SendResults, from: number) => void;
  /** Called on the leader when the connection to a node closes. */
  onLeave: (id: number) => void;
  /** Called with the encoded results that the leader sends back. */
  onResults: (payload: Uint8Array) => void;
  /**
   * Called for each receipt that this node applies. A receipt is a copy of task results stored in the log, in the same
   * encoding as for `onResults`. Treat `content` as untrusted: a client can forge it through a transaction's check.
   */
  onReceipt: (content: Uint8Array) => void;
  /** Called when the leader changes or the connection to it closes. */
  onBreak: () => void;
  /** Called when receipts may have been skipped, such as after installing a snapshot. */
  onGap: () => void;
}
