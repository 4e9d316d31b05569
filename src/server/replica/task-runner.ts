import { CommandType, NotAppendedError, type Reply } from '#protocol/commands';
import type { Transact } from '#redis';
import { type CacheStateMachine, type Find, unlessExpired } from '#state';
import type { TaskLink } from '../cluster/peers/task-link.ts';
import type { RaftReplicatedLog } from '../log/replicated-log.ts';
import type { WriteBatcher } from '../log/write-batcher.ts';

export interface TaskRunnerContext {
  readonly link: TaskLink;
  readonly writeBatcher: Pick<WriteBatcher, 'appendComputed'>;
  readonly log: Pick<RaftReplicatedLog, 'leaderTerm' | 'readBarrier' | 'announceBusy'>;
  readonly stateMachine: CacheStateMachine;
}

/**
 * Runs read-modify-write tasks in isolation from other writes (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export class TaskRunner {
  readonly link: TaskLink;
  readonly #context: TaskRunnerContext;

  constructor(context: TaskRunnerContext) {
    this.#context = context;
    this.link = context.link;
  }

  /** Tells the followers that this leader may be unresponsive for a while, so that they start no election. */
  announceBusy(): void {
    this.#context.log.announceBusy();
  }

  /**
   * Calls `compute` on the leader's current state, and appends the write that it returns before any other write. If
   * `compute` returns `read` instead, confirms that the state was current. Resolves to the write's reply, or to
   * undefined if there was no write. `countClients` returns the number of requests waiting for the result.
   */
  async transact(compute: Transact, countClients: () => number): Promise<Reply | undefined> {
    const { writeBatcher, log, stateMachine } = this.#context;
    let term = 0;
    let isReadOnly = false;
    const reply = await writeBatcher.appendComputed((stampMs) => {
      term = log.leaderTerm;
      const nowMs = (): number => stampMs;
      let hasExpiredEntry = false;
      const find: Find = (key) => {
        const stored = stateMachine.read(key);
        const found = unlessExpired(stored, nowMs);
        hasExpiredEntry ||= found !== stored;
        return found;
      };
      const write = compute(find, stampMs);
      isReadOnly = write === 'read';
      if (typeof write !== 'string') return write;
      // Only the log may expire an entry, or another node could still return it. If the task treated an entry as
      // expired, append an empty `touch`, which advances log time.
      return isReadOnly && hasExpiredEntry ? { type: CommandType.touch, keys: [] } : undefined;
    }, countClients);
    if (!isReadOnly) return reply;
    // A committed `touch` already proves that this node was the leader.
    if (reply) return undefined;
    // The task read current state only if this node is still the leader afterwards. (Raft thesis, section 6.4)
    await log.readBarrier();
    if (log.leaderTerm !== term) throw new NotAppendedError(`term ${term} has ended`);
    return undefined;
  }
}
