import type { Caller, Clock } from '#base';
import { CommandType, DcacheError, type JobResult } from '#protocol/commands';
import type { RespServer } from '../command/command.ts';
import type { LeaderTask } from '../command/leader-task.ts';
import type { TaskLink } from '../node/task-link.ts';
import { GuestTasks } from './guest-tasks.ts';
import { keyNamesOf } from './invoke.ts';
import { SentTasks } from './sent-tasks.ts';
import { notRun, TaskQueue } from './task-queue.ts';
import { requireCommand } from './task-step.ts';

/**
 * If a blocking command comes back without a result after this long, it is assumed to have been parked: it was waiting
 * for items on the leader. Its timeout for finding a leader then restarts. Otherwise an hour-old BLPOP would fail as
 * soon as an election began.
 */
const parkedThresholdMs = 1_000;

/** Whether the task ran, failed, or needs reply memory or a script. If not, it must be routed again. */
function wasHandled(result: JobResult | DcacheError): boolean {
  return (
    result instanceof DcacheError || result.outcomes.length > 0 || Boolean(result.neededBytes || result.lacksScript)
  );
}

/** Routes this node's tasks to the leader. On the leader, runs the tasks from all nodes. */
export class TaskRouter {
  readonly #server: () => RespServer;
  readonly #queue: TaskQueue;
  /** The link to the leader and the tasks sent over it. Undefined if there are no other nodes. */
  readonly #cluster: { readonly link: TaskLink; readonly sent: SentTasks } | undefined;

  /** `link` is undefined if there are no other nodes. */
  constructor(server: () => RespServer, link: TaskLink | undefined, clock: Clock) {
    this.#server = server;
    const queue = new TaskQueue(server);
    this.#queue = queue;
    if (!link) return;
    const barrier = (): Promise<unknown> => server().cache.readStore({ level: 'linearizable' }, () => undefined);
    // A fence is a log entry that changes nothing. Once it is committed, all earlier entries are too.
    const fence = (): Promise<unknown> => server().cache.write({ type: CommandType.touch, keys: [] });
    const sent = new SentTasks({ link, barrier, fence, clock });
    const guests = new GuestTasks(link, (task) => queue.run(task));
    link.onRequest = (...request) => guests.receive(...request);
    link.onLeave = (id) => guests.stopTasksFrom(id);
    link.onResults = (payload) => sent.receive(payload);
    link.onReceipt = (content) => sent.onReceipt(content);
    link.onGap = () => sent.onLogGap();
    link.onBreak = () => {
      sent.onLinkBroken();
      queue.releaseParked();
    };
    this.#cluster = { link, sent };
  }

  /**
   * Resolves once the leader has run a step, or has asked for reply memory or a script. Rejects with a `DcacheError`.
   */
  async run(task: LeaderTask, caller?: Caller): Promise<JobResult> {
    const { cache, clock } = this.#server();
    let leaderWaitStartedAtMs = clock.monotonicMs();
    for (;;) {
      const admission = cache.admit?.();
      if (admission) {
        const admissionStartedAtMs = clock.monotonicMs();
        await admission;
        // Waiting for admission does not count towards the timeout for finding a leader.
        leaderWaitStartedAtMs += clock.monotonicMs() - admissionStartedAtMs;
      }
      const attemptStartedAtMs = clock.monotonicMs();
      // Only a blocking command whose wait has not ended can be parked.
      const mayPark = task.stop?.isStopped === false;
      const leader = this.#cluster?.link.leader ?? 'self';
      const screening = leader === 'none' ? undefined : cache.screen?.(caller, leaderWaitStartedAtMs);
      if (screening) {
        await screening;
        continue;
      }
      let result: JobResult | DcacheError = notRun;
      if (leader === 'other') result = await this.#send(task);
      else if (leader === 'self') result = await this.#queue.run(task);
      if (result instanceof DcacheError) throw result;
      // A result without a revision was read from a receipt in the log, not from the leader's reply. The pub/sub
      // messages that the task published may still be undelivered, so wait for them.
      if (result.outcomes.length > 0 && !result.revision) await this.#server().relay.stream?.committedDelivered();
      if (wasHandled(result)) return result;
      if (mayPark && clock.monotonicMs() - attemptStartedAtMs > parkedThresholdMs)
        leaderWaitStartedAtMs = clock.monotonicMs();
      await this.#cluster?.link.waitForLeader(leaderWaitStartedAtMs, caller);
    }
  }

  /** Sends a task to the leader. The leader cannot track keys for our clients, so track all keys that it may read. */
  #send(task: LeaderTask): Promise<JobResult | DcacheError> {
    for (const { commands, trackKeys } of task.steps) {
      if (!trackKeys) continue;
      for (const { args } of commands) {
        const command = requireCommand(args, this.#server());
        if (command.kind === 'read' || command.runsScript) trackKeys(keyNamesOf(command, args));
      }
    }
    return this.#cluster!.sent.run(task);
  }
}
