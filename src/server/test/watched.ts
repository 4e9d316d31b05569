import { ServingMonitor } from '#protocol/commands';
import { Machine } from '#state/testing';
import { HandClock } from '#testing';
import { ChangeFeed } from '../replica/watch/change-feed.ts';
import { WatchService } from '../replica/watch/watch-service.ts';

export const cluster = '0123456789abcdef';

/** A state machine with watches, and the functions of the node around it. */
export class Watched {
  readonly clock: HandClock = new HandClock();
  readonly machine: Machine = new Machine(8 * 1_048_576);
  readonly feed: ChangeFeed;
  readonly serving: ServingMonitor;
  readonly service: WatchService;
  cluster: string | undefined = cluster;
  hasLeader = true;
  hasHungDisk = false;
  /** Called if a position is ahead of this node. */
  catchUp: () => void = () => {};

  constructor(maxBytes = 262_144) {
    const { inner } = this.machine;
    this.feed = new ChangeFeed({ maxBytes, appliedIndex: () => inner.appliedIndex });
    inner.onChange = this.feed.record;
    this.serving = new ServingMonitor({
      clock: this.clock,
      hasLeader: () => this.hasLeader,
      whyStuck: () => (this.hasHungDisk ? 'its disk is not responding' : undefined),
    });
    this.serving.start();
    this.service = new WatchService({
      watches: this.feed.watches,
      cluster: () => this.cluster,
      waitUntilCaughtUp: async (level) => {
        if (level === 'linearizable') this.catchUp();
      },
      appliedIndex: () => inner.appliedIndex,
      serving: this.serving,
      onCutOff: this.feed.interrupt,
      clock: this.clock,
    });
  }
}
