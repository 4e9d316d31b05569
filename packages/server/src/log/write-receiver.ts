import type { Command, Reply, SessionStamp, WriteReceiver } from '@dcache/protocol/commands';

/** A write that waits for the log of this node, or for that of the leader. */
export interface WaitingWrite extends WriteReceiver {
  readonly command: Command;
  readonly bytes: number;
  /** The id of the node that has sent the command. Undefined for this node. */
  readonly from?: number | undefined;
  /**
   * Set if the write may only be appended in this term. It can wait for long, and its sender may conclude from a later term that it
   * will never be applied.
   */
  readonly term?: number | undefined;
  /** The stamp with which the leader gets the command, instead of the command's own. */
  readonly session?: SessionStamp | undefined;
}

/** Reports the result of a write to its receiver. */
export function report(written: Promise<Reply>, receiver: WriteReceiver): void {
  written.then(
    (reply) => receiver.resolve(reply),
    (error: unknown) => receiver.reject(error),
  );
}

/** Starts a write, and returns a promise for its result. Frequent writes use a receiver, because a promise costs more. */
export function replyOf(start: (receiver: WriteReceiver) => void): Promise<Reply> {
  return new Promise((resolve, reject) => start({ resolve, reject }));
}
