import { settingName } from '#base';
import type { Bounds } from '#state';
import { canBeFull } from '#store';
import type { CapacityContext } from './capacity-context.ts';
import { FillWarning, formatMib } from './fill-warning.ts';
import { largestPrefixes } from './key-prefixes.ts';
import { LimitWarnings } from './limit-warnings.ts';
import { OptionGossip } from './option-gossip.ts';
import { StoredOptions } from './stored-options.ts';
import { VolumeWatch } from './volume-watch.ts';

/** Retry delay after a failed attempt to apply the options. */
const retryDelayMs = 2_000;

/**
 * Keeps a node within its memory and disk space, and keeps the stored settings consistent with the members' options
 * (docs/design/capacity.md). The decisions are made in `settings-rule.ts` and `volume-plan.ts`.
 */
export class Capacity {
  /** Whether the options have been compared with the stored settings, or the first attempt has failed. */
  hasCheckedOptions = false;
  readonly #context: CapacityContext;
  readonly #gossip: OptionGossip;
  readonly #storedOptions: StoredOptions;
  readonly #warnings: LimitWarnings;
  /** Undefined until `start` is called. */
  #isCaughtUp: (() => boolean) | undefined;
  #memoryWarning: FillWarning | undefined;
  #volumeWatch: VolumeWatch | undefined;
  /** Whether an attempt to apply the options has succeeded. After that, only the leader applies them again. */
  #hasApplied = false;
  /** Whether the node had a log from an earlier run when it started. */
  #hadHistory = false;
  /** The earliest time of the next attempt to apply the options. Infinite while an attempt is running. */
  #nextAttemptAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: CapacityContext) {
    this.#context = context;
    this.#gossip = new OptionGossip(context);
    this.#storedOptions = new StoredOptions(context, this.#gossip);
    this.#warnings = new LimitWarnings(context.settings, context.logger);
  }

  /**
   * Announces this node's options through gossip, and records whether it has a log from an earlier run. Call this
   * before the node becomes a member.
   */
  announce(): void {
    this.#hadHistory = this.#context.localNode.openLog.hasHistory;
    this.#gossip.announce();
  }

  /**
   * Warns if the limits from a log entry, snapshot or backup do not suit this node. This runs before the data is
   * loaded, so that the warning appears even if the host then runs out of memory.
   */
  onBounds(bounds: Bounds, isRestoring: boolean): void {
    if (!isRestoring) this.#warnings.checkFlags(bounds);
    // Skip this when replaying the local log, which contains limits that were replaced long ago.
    if (this.#hadHistory) return;
    // When restoring a backup, an explicit option takes precedence over the backup's limit.
    const optionBytes = isRestoring ? this.#context.settings.asked.maxBytes : undefined;
    this.#warnings.checkHost(optionBytes || bounds.maxBytes);
  }

  /**
   * Writes the settings of a cluster that this node has bootstrapped. `isRewound` is true if `backup-restore` has just
   * restored an earlier state.
   */
  async bootstrap(occasion: 'start' | 'restore' | 'resume', isRewound: boolean): Promise<void> {
    if (isRewound) this.#storedOptions.noteRewind();
    if (occasion === 'start') await this.#storedOptions.initialize();
    await this.#storedOptions.apply(occasion, this.#ceilingBytes);
    this.hasCheckedOptions = true;
    this.#hasApplied = true;
  }

  /** Starts the periodic checks. Call this once the node is a member of its cluster. */
  start(isCaughtUp: () => boolean): void {
    const { replica, localNode } = this.#context;
    this.#isCaughtUp = isCaughtUp;
    replica.addPeriodicTask(() => this.poll());
    const schedulePoll = (): void => queueMicrotask(() => this.poll());
    localNode.onGossip(schedulePoll);
    replica.log.node.on('membership-change', schedulePoll);
    this.poll();
  }

  /** Checks memory and disk usage, and applies the options if necessary. */
  poll(): void {
    if (!this.#isCaughtUp || this.#context.replica.serving.phase === 'closed') return;
    if (!this.hasCheckedOptions && !this.#isCaughtUp()) {
      // The entries that the node has missed may not fit on its volume together.
      void this.#watchVolume()?.poll(this.#storedOptions.floorBytes, /* isCaughtUp */ false);
      return;
    }
    // A limit that is about to be raised must not be reported as full.
    if (this.hasCheckedOptions) this.#checkUsage();
    void this.#applyOptionsIfDue();
  }

  /** The cap that disk space imposes on the memory limit. Infinite without a volume, and undefined until measured. */
  get #ceilingBytes(): number | undefined {
    return this.#context.localNode.openLog.volume ? this.#volumeWatch?.ceilingBytes : Number.POSITIVE_INFINITY;
  }

  async #applyOptionsIfDue(): Promise<void> {
    const { replica, clock, logger } = this.#context;
    if (clock.monotonicMs() < this.#nextAttemptAtMs) return;
    if (this.#hasApplied && !(replica.log.isLeader && this.#storedOptions.isDue(this.#ceilingBytes))) return;
    this.#nextAttemptAtMs = Number.POSITIVE_INFINITY;
    try {
      await this.#storedOptions.apply(this.#hasApplied ? 'running' : 'start', this.#ceilingBytes);
      // A joining or restarting node does not know the cluster's limit until it has caught up.
      const { maxBytes } = replica.stateMachine.store.stats();
      if (!this.#hasApplied) logger.info({ maxBytes }, `serving with a memory limit of ${formatMib(maxBytes)}`);
      this.#hasApplied = true;
      this.#nextAttemptAtMs = clock.monotonicMs();
    } catch (err) {
      logger[this.hasCheckedOptions ? 'debug' : 'info']({ err }, 'failed to apply the options; retrying');
      this.#nextAttemptAtMs = clock.monotonicMs() + retryDelayMs;
    }
    this.hasCheckedOptions = true;
    this.poll();
  }

  /** Warns if memory is running out. With a data volume, also measures it and updates the limits that depend on it. */
  #checkUsage(): void {
    const { replica } = this.#context;
    const { store, eviction, refusals } = replica.stateMachine;
    const { maxBytes } = store.stats();
    this.#warnings.checkHost(maxBytes);
    // Create this after the log is applied, so that it does not report old rejections.
    this.#memoryWarning ??= this.#newMemoryWarning();
    if (canBeFull(eviction)) this.#memoryWarning.check(store.keptBytes(), maxBytes, refusals);
    const volumeWatch = this.#watchVolume();
    if (!volumeWatch) return;
    void volumeWatch.poll(this.#storedOptions.floorBytes).then(() => this.#applyOptionsIfDue());
    this.#gossip.announce();
  }

  /** Returns the watch of the data volume, or undefined if the node has no volume. */
  #watchVolume(): VolumeWatch | undefined {
    const { volume } = this.#context.localNode.openLog;
    if (volume) this.#volumeWatch ??= new VolumeWatch(this.#context, volume);
    return this.#volumeWatch;
  }

  #newMemoryWarning(): FillWarning {
    const { settings, replica, clock, logger } = this.#context;
    const option = settings.followsOptions ? `${settingName('max-bytes')}, a larger container or ` : '';
    const isCappedByVolume = settings.asked.maxBytes === undefined && this.#gossip.defaultBytes < settings.maxBytes;
    const remedy = isCappedByVolume
      ? 'expand the data volume, whose size caps the default limit'
      : `raise the limit with ${option}CONFIG SET maxmemory`;
    const prefixes = (): string => largestPrefixes(replica.stateMachine.store);
    return new FillWarning(
      { clock, logger, limit: 'the memory limit', remedy, largestPrefixes: prefixes },
      replica.stateMachine.refusals,
    );
  }
}
