import type { Command, Reply, SessionStamp } from './command.ts';
import type { WriteReceiver } from './command-handler.ts';

/** A write that is waiting to be appended locally or forwarded to the leader. */
export interface WaitingWrite extends WriteReceiver {
  readonly command: Command;
  readonly bytes: number;
  /** A session stamp that overrides the command's own stamp in the log. */
  readonly session?: SessionStamp | undefined;
}

/** Returns a copy of the write with a different command and the same receiver. */
export function withCommand(write: WaitingWrite, command: Command): WaitingWrite {
  const { bytes, session } = write;
  return { command, bytes, session, resolve: (reply) => write.resolve(reply), reject: (error) => write.reject(error) };
}

/** Reports the result of a write to its receiver. */
export function forwardResult(result: Promise<Reply>, receiver: WriteReceiver): void {
  result.then(
    (reply) => receiver.resolve(reply),
    (error: unknown) => receiver.reject(error),
  );
}

/**
 * Starts a write, and returns a promise for its result. Hot paths pass their own `WriteReceiver` instead, because a
 * promise costs more.
 */
export function promisifyWrite(start: (receiver: WriteReceiver) => void): Promise<Reply> {
  return new Promise((resolve, reject) => start({ resolve, reject }));
}
