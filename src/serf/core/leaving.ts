import type { Timing } from './config.ts';
import type { EffectSink } from './effects.ts';
import type { LeaveIntent } from './message.ts';
import type { Swim } from './swim.ts';
import type { Timers } from './timers.ts';

export interface GracefulLeaveSetup {
  readonly timing: Timing;
  readonly timers: Timers;
  readonly swim: Swim;
  readonly effects: EffectSink;
  /**
   * Queues the leave intent of the upper layer, and returns it. `done` is called when it has reached its retransmit
   * limit.
   */
  readonly announceIntent: (done: () => void) => LeaveIntent;
}

/**
 * Leaves the pool gracefully, so that others report "left" and not "failed". First sends the leave intent of the Serf
 * layer, then the death message of the SWIM layer. Then responds to pings for some time, while the messages spread.
 * Each step has a time limit.
 *
 * A member that processes the death message before the intent reports a failure. Gossip alone has no order, so the
 * intent is also sent directly, at least one gossip interval before the death message.
 */
export class GracefulLeave {
  readonly #setup: GracefulLeaveSetup;
  #hasStarted = false;

  constructor(setup: GracefulLeaveSetup) {
    this.#setup = setup;
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  start(): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    const { swim, effects, timing, timers, announceIntent } = this.#setup;
    swim.prepareToLeave();
    const finish = (): void => effects.event({ type: 'left' });
    if (!swim.hasPeers) {
      // Nobody can receive the messages, so there is nothing to wait for.
      announceIntent(() => {});
      swim.leave(() => {});
      finish();
      return;
    }
    // Each of these steps runs when the previous message has been gossiped or has timed out, whichever comes first.
    const linger = once(() => timers.at(timers.nowMs + timing.leavePropagateDelayMs, finish));
    const afterIntent = once(() => {
      timers.at(timers.nowMs + timing.broadcastTimeoutMs, linger);
      swim.leave(linger);
    });
    timers.at(timers.nowMs + timing.broadcastTimeoutMs, afterIntent);
    const earliestMs = timers.nowMs + timing.gossipIntervalMs;
    // The callback runs while the last packet with the intent is being built. The timer lets that packet go first.
    const intent = announceIntent(() => timers.at(Math.max(timers.nowMs, earliestMs), afterIntent));
    swim.sendToPeers({ type: 'user', body: intent });
  }
}

function once(run: () => void): () => void {
  let hasRun = false;
  return () => {
    if (hasRun) return;
    hasRun = true;
    run();
  };
}
