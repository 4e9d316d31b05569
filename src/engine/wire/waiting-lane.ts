import { DcacheError } from '#protocol/commands';
import type { Lane } from './lane.ts';
import type { LanePool } from './lane-pool.ts';
import { type EngineArguments, EngineError, type EngineReply } from './reply.ts';

/** Controls a command that is blocked in the engine. */
export interface EngineWait {
  /**
   * True until the engine has received the command. Until then, a later command on another connection could overtake
   * it.
   */
  isStarting: boolean;
  /** Ends the wait as CLIENT UNBLOCK does. */
  unblock(error?: Error): void;
  /** Ends the wait without a reply, because the client has disconnected. */
  leave(): void;
}

/**
 * Runs commands that end with a blocking command, such as BLPOP, and awaits `confirmReplication` if it succeeds. Each
 * call takes a dedicated connection from the pool, because the engine runs nothing else on a blocked connection. CLIENT
 * UNBLOCK is sent on `control`. `onWait` receives the handle before the command can block.
 */
export async function runBlocking(
  pool: LanePool,
  control: Lane,
  commands: readonly EngineArguments[],
  confirmReplication: (connection: Lane) => Promise<void> | undefined,
  onWait: (wait: EngineWait) => void,
): Promise<readonly EngineReply[]> {
  let hasClientDisconnected = false;
  try {
    return await pool.use(async (lane) => {
      const pendingSend = sendWithReceipt(lane, commands);
      let pendingUnblock: Promise<unknown> | undefined;
      const wait: EngineWait = {
        isStarting: true,
        unblock: (error) => {
          pendingUnblock ??= pendingSend
            .then(({ id }) => control.send([['CLIENT', 'UNBLOCK', id, error ? 'ERROR' : 'TIMEOUT']]))
            // If CLIENT UNBLOCK fails, the command simply keeps waiting.
            .catch(() => {})
            .finally(() => (pendingUnblock = undefined));
        },
        leave: () => {
          hasClientDisconnected = true;
          lane.close();
        },
      };
      onWait(wait);
      const receipt = await pendingSend;
      wait.isStarting = false;
      const replies = await receipt.replies;
      // A late CLIENT UNBLOCK would end the next wait on this connection.
      wait.unblock = () => {};
      await pendingUnblock;
      if (!(replies.at(-1) instanceof EngineError)) await confirmReplication(lane);
      return replies;
    });
  } catch (error) {
    // If the client has disconnected, throw an error that is not retried.
    throw hasClientDisconnected ? disconnectedError() : error;
  }
}

/** Sends the commands, and resolves when the engine has received them. `id` is the connection's CLIENT ID. */
async function sendWithReceipt(
  lane: Lane,
  commands: readonly EngineArguments[],
): Promise<{ readonly id: string; readonly replies: Promise<readonly EngineReply[]> }> {
  const connection = await lane.open();
  // This round trip also gives us time to notice a client that disconnects right after sending its command. The command
  // is then never sent, so it cannot pop an item that nobody would receive.
  const [id] = await connection.send([['CLIENT', 'ID']]);
  // A blocked command sends no reply, so a PING confirms its receipt. Both are sent in one packet, and the engine runs
  // every command that it has read before it replies.
  const pong = connection.send([['PING']]);
  const replies = connection.send(commands);
  await Promise.race([pong, replies]);
  return { id: String(id), replies };
}

const disconnectedError = (): DcacheError => new DcacheError('timeout', 'the client has disconnected');
