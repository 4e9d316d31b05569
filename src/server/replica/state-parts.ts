import type { CacheStateMachine } from '#state';
import { LogTime } from '../log/log-time.ts';
import { RaftReplicatedLog, stallMessage } from '../log/replicated-log.ts';
import { VoterClocks } from '../log/voter-clocks.ts';
import type { TimeSource } from '../log/waking-clock.ts';
import { suspendAwareClock } from '../log/waking-clock.ts';
import { PeriodicTasks } from './periodic-tasks.ts';
import type { PartOptions } from './replica-options.ts';
import { ChangeFeed } from './watch/change-feed.ts';

export interface StateParts {
  readonly log: RaftReplicatedLog;
  /** This node's own clock. */
  readonly timeSource: TimeSource;
  /** Tracks the voters' clocks, so that log time can follow the time on which they agree. */
  readonly voterClocks: VoterClocks;
  /** Log time, the clock that all nodes share. */
  readonly time: LogTime;
  readonly periodicTasks: PeriodicTasks;
  readonly stateMachine: CacheStateMachine;
  readonly changes: ChangeFeed;
}

interface StateHooks {
  readonly nameOf: (id: number) => string | undefined;
  readonly isStarted: () => boolean;
  /** Called with the timestamp of each applied log entry. */
  readonly onStamp: (stampMs: number) => void;
}

/** Creates the replicated state of a `Replica`, its log and its clock. */
export function createStateParts(options: PartOptions, hooks: StateHooks): StateParts {
  const { settings, clock, logger } = options;
  const log = new RaftReplicatedLog(hooks.nameOf, () => logger.warn({}, stallMessage(settings.inMemory)));
  const timeSource = options.uptimeMs ? suspendAwareClock(clock, options.uptimeMs) : clock;
  const voterClocks = new VoterClocks(timeSource);
  const time = new LogTime(timeSource, () =>
    hooks.isStarted() ? voterClocks.agreedMs(log.status().confState.voters, log.id) : undefined,
  );
  const stateMachine = options.makeStateMachine(hooks.onStamp);
  // Only the leader expires keys, so only it must wake up for the next expiry.
  const msUntilNextExpiry = (): number => {
    const expiresAtMs = log.isLeader ? stateMachine.store.nextExpiryMs() : undefined;
    return expiresAtMs === undefined ? Number.POSITIVE_INFINITY : expiresAtMs - time.nowMs();
  };
  const periodicTasks = new PeriodicTasks(clock, msUntilNextExpiry);
  const changes = new ChangeFeed({
    maxBytes: settings.watchBytes,
    segmentBytes: options.watchSegmentBytes,
    appliedIndex: () => stateMachine.appliedIndex,
    guard: options.guard,
  });
  stateMachine.onChange = changes.record;
  stateMachine.onLibraries = changes.recordLibraries;
  stateMachine.onWarning = (message) => logger.warn({}, message);

  return { log, timeSource, voterClocks, time, periodicTasks, stateMachine, changes };
}
