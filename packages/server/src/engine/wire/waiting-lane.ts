import { DcacheError } from '@dcache/protocol/commands';
import type { Lane } from './lane.js';
import type { LanePool } from './lane-pool.js';
import { type EngineArguments, EngineError, type EngineReply } from './reply.js';

/** Controls a command that waits for data at the engine. */
export interface EngineWait {
  /** The engine may not have the command yet, so a later one on another connection could be served first. */
  isStarting: boolean;
  /** Ends the wait as CLIENT UNBLOCK does. */
  unblock(error?: Error): void;
  /** Ends the wait without a reply, because the client has gone. */
  leave(): void;
}

/**
 * Runs commands of which the last waits for data, such as BLPOP, and then `confirm`. The engine runs nothing else on their
 * connection, so each wait takes its own from the pool. `control` runs CLIENT UNBLOCK.
 * `onWait` receives the control before the command can wait.
 */
export async function runWaiting(
  pool: LanePool,
  control: Lane,
  commands: readonly EngineArguments[],
  confirm: (connection: Lane) => Promise<void> | undefined,
  onWait: (wait: EngineWait) => void,
): Promise<readonly EngineReply[]> {
  let hasLeft = false;
  try {
    return await pool.use(async (lane) => {
      const sending = send(lane, commands);
      let unblocking: Promise<unknown> | undefined;
      const wait: EngineWait = {
        isStarting: true,
        unblock: (error) => {
          unblocking ??= sending
            .then(({ id }) => control.send([['CLIENT', 'UNBLOCK', id, error ? 'ERROR' : 'TIMEOUT']]))
            // If it fails, the command continues to wait.
            .catch(() => {})
            .finally(() => (unblocking = undefined));
        },
        leave: () => {
          hasLeft = true;
          lane.close();
        },
      };
      onWait(wait);
      const sent = await sending;
      wait.isStarting = false;
      const replies = await sent.replies;
      // A late CLIENT UNBLOCK would end the next wait on this connection.
      wait.unblock = () => {};
      await unblocking;
      if (!(replies.at(-1) instanceof EngineError)) await confirm(lane);
      return replies;
    });
  } catch (error) {
    // The command must not run again.
    throw hasLeft ? gone() : error;
  }
}

/** Resolves when the engine has the commands. `id` is its id for the connection. */
async function send(
  lane: Lane,
  commands: readonly EngineArguments[],
): Promise<{ readonly id: string; readonly replies: Promise<readonly EngineReply[]> }> {
  const connection = await lane.open();
  // A client that leaves right after its command closes the connection during this round trip, so no item is taken for it.
  const [id] = await connection.send([['CLIENT', 'ID']]);
  // These leave in one packet, and the engine runs all commands that it has read before it replies.
  const [pong, replies] = [connection.send([['PING']]), connection.send(commands)];
  await Promise.race([pong, replies]);
  return { id: String(id), replies };
}

const gone = (): DcacheError => new DcacheError('timeout', 'the client has disconnected');
