import type { Random } from '#base';
import type { Timing } from './config.ts';
import type { EffectSink } from './effects.ts';
import type { Roster } from './roster.ts';
import type { SerfQueues } from './serf-queues.ts';
import type { Timers } from './timers.ts';

export interface UpkeepSetup {
  readonly timing: Timing;
  readonly timers: Timers;
  readonly random: Random;
  readonly roster: Roster;
  readonly queues: SerfQueues;
  readonly effects: EffectSink;
  readonly isLeaving: () => boolean;
}

/** Starts Serf's periodic tasks: removing expired members, contacting failed members and pruning the queues. */
export function startUpkeep(setup: UpkeepSetup): void {
  const { timing, timers, queues } = setup;
  timers.every(timing.reapIntervalMs, () => setup.roster.reap(setup.timers.nowMs));
  timers.every(timing.reconnectIntervalMs, () => reconnect(setup));
  timers.every(timing.queueCheckIntervalMs, () => queues.prune());
}

/**
 * Contacts a random failed member, which may have restarted without knowing any other member. The probability of an
 * attempt is the ratio of failed to live members, so that the cluster as a whole tries each failed member about once
 * per interval.
 */
function reconnect({ roster, random, effects, isLeaving }: UpkeepSetup): void {
  if (isLeaving()) return;
  const failedMembers = roster.withStatus('failed');
  if (failedMembers.length === 0) return;
  const aliveCount = Math.max(1, roster.size - failedMembers.length - roster.count('left'));
  if (random.next() > failedMembers.length / aliveCount) return;
  const target = failedMembers[random.below(failedMembers.length)]!;
  effects.pushPull({ to: roster.endpoint(target.name)!, node: target.name, join: true });
}
