import { DcacheError } from '@dcache/protocol/commands';
import type { Lane } from './lane.js';
import type { LanePool } from './lane-pool.js';
import { type EngineArguments, EngineError, type EngineReply } from './reply.js';

/** Controls a command that waits for data at the engine. */
export interface EngineWait {
  /** Ends the wait as CLIENT UNBLOCK does. */
  unblock(error?: Error): void;
  /** Ends the wait without a reply, because the client has gone. */
  leave(): void;
}

/**
 * Runs a command that waits for data, such as BLPOP, and then `confirm`. The engine runs nothing else on their connection, so each
 * takes its own from the pool. `control` runs CLIENT UNBLOCK. `onWait` receives the control before the command can wait.
 */
export async function runWaiting(
  pool: LanePool,
  control: Lane,
  args: EngineArguments,
  confirm: (connection: Lane) => Promise<void> | undefined,
  onWait: (wait: EngineWait) => void,
): Promise<EngineReply> {
  let hasLeft = false;
  try {
    return await pool.use(async (lane) => {
      let id: EngineReply | undefined;
      onWait({
        unblock: (error) => {
          if (id === undefined) return;
          // If it fails, the command continues to wait.
          control.send([['CLIENT', 'UNBLOCK', String(id), error ? 'ERROR' : 'TIMEOUT']]).catch(() => {});
        },
        leave: () => {
          hasLeft = true;
          lane.close();
        },
      });
      [id] = await lane.send([['CLIENT', 'ID']]);
      if (hasLeft) throw gone();
      const [reply] = await lane.send([args]);
      if (!(reply instanceof EngineError)) await confirm(lane);
      return reply!;
    });
  } catch (error) {
    // The command must not run again.
    throw hasLeft ? gone() : error;
  }
}

const gone = (): DcacheError => new DcacheError('timeout', 'the client has disconnected');
