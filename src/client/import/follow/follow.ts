import { setTimeout as delay } from 'node:timers/promises';
import { ServerError } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import { ConnectionLostError, sumOf } from '../../redis/wire.ts';
import type { Mirror } from '../copy/mirror.ts';
import type { Display } from '../report/display.ts';
import { formatCount, lossText, type Report } from '../report/report.ts';
import type { Source } from '../source/source.ts';
import { linkFault } from '../source/source-replica.ts';
import type { Target } from '../target/target.ts';
import type { Clocks } from '../time/clocks.ts';
import { Changes, type Feed } from './changes.ts';
import { compareSides } from './final-comparison.ts';
import { describeReplicaRisk } from './replica-harm.ts';
import { type Position, ReplicationFeed } from './replication-feed.ts';
import { openTrackingFeed } from './tracking-feed.ts';

export interface FollowOptions {
  readonly mirror: Mirror;
  readonly target: Target;
  readonly clocks: Clocks;
  readonly report: Report;
  readonly display: Display;
  /** Reconnects to the source, falling back to `knownAddresses`. */
  readonly reconnect: (knownAddresses: readonly string[]) => Promise<Source>;
  /** If false, the comparison starts after the first copy. */
  readonly isFollowing: boolean;
  /** Whether the import may connect to the source as a replica. False with `--no-sync`. */
  readonly maySync: boolean;
  /** Whether the target is allowed to contain keys that are not in the source. */
  readonly isMerging: boolean;
  /**
   * Aborted when the user interrupts the program, which starts the final comparison. If the initial copy is still
   * running or `isFollowing` is false, it cancels the import instead.
   */
  readonly signal: AbortSignal;
}

/**
 * After each round of copying, the follower pauses for as long as the round took, within these limits. This keeps a
 * large, frequently changed key from starving the source's clients.
 */
const minPauseMs = 50;
const maxPauseMs = 1_000;
/** Interval at which a full pass stops to copy the changes that the feeds have reported. */
const copyDuringPassIntervalMs = 1_000;
const reconnectDelayMs = 500;
/** The maximum number of connection attempts while the import is not following changes. */
const maxReconnects = 20;
/** Interval between health checks of the source and target. */
const healthCheckIntervalMs = 2_000;

const replicaNotice =
  'the source lists the import as a replica without a port. A Sentinel that starts monitoring the source remembers this replica until SENTINEL RESET; use --no-sync to avoid this';

/** Notices that tell the user which changes each fallback for replication can miss. */
const blindSpots = {
  tracking:
    'following with CLIENT TRACKING, which does not report changes to consumer groups or functions, or SWAPDB. These are copied at the end, so finish this command before clients use the copy',
  scan: 'following with SCAN only. Changes are detected in the next pass over all keys, so short-lived keys may be missed',
} as const;

/**
 * Copies a running server's data, follows its changes until the user interrupts, and then compares both sides. Changes
 * arrive through feeds, which are connections that report changed keys. If the feeds may have missed a change, a full
 * pass scans the whole source.
 */
export class Follower {
  readonly #options: FollowOptions;
  readonly #changes = new Changes();
  /** The replication position of each primary, by address, from which its feed resumes after a reconnect. */
  readonly #positions = new Map<string, Position>();
  #feeds: Feed[] = [];
  /** Whether every source server has a feed. */
  #hasAllFeeds = false;
  /** Whether the feeds report every kind of change. */
  #feedsReportAllChanges = false;
  /** Whether the source is a replica that may be missing writes from its primary. */
  #isStale = false;
  /** The last seen value of `Clocks.changes`. A new clock offset requires a full pass. */
  #seenClockChanges = 0;
  /** The number of keys that the source had at the start. */
  #initialKeyCount = 0;
  /** All changes made before this time have been copied. Undefined until the initial copy is complete. */
  #syncedUntilMs: number | undefined;
  /** The time at which `#copiedChangeCount` last grew. */
  #changedAtMs = 0;
  /** The total number of copied writes and deletions, as of the last lag report. */
  #copiedChangeCount = 0;

  constructor(options: FollowOptions) {
    this.#options = options;
  }

  /** Runs the copy and the comparison, and reconnects if the source is lost. Rejects with a `ClientError`. */
  async run(initialSource: Source): Promise<void> {
    const { display, reconnect, isFollowing, signal } = this.#options;
    let reconnects = 0;
    this.#initialKeyCount = await countKeys(initialSource);
    let previousSource = initialSource;
    let source: Source | undefined = initialSource;
    for (;;)
      try {
        if (!source) {
          source = await reconnect(previousSource.primaries);
          if (source.primaries.join() !== previousSource.primaries.join()) {
            this.#changes.forget();
            this.#positions.clear();
          }
          await this.#checkDataRetained(source, previousSource);
          display.print('reconnected to the source');
          previousSource = source;
        }
        if (isFollowing) {
          await this.#openFeeds(source);
          await this.#follow(source);
        } else await this.#runFullPass(source);
        return await this.#runFinalComparison(source);
      } catch (error) {
        if (!(error instanceof ConnectionLostError)) throw error;
        const hasReconnectLimit = signal.aborted || !isFollowing;
        if (this.#cancelSignal?.aborted || (hasReconnectLimit && ++reconnects > maxReconnects))
          throw new ClientError(
            'unknown-outcome',
            `${error.message}; the last changes may be missing, and nothing was compared`,
          );
        display.print(`${error.message}; reconnecting to the source`);
        this.#showLag();
        await delay(reconnectDelayMs);
      } finally {
        for (const feed of this.#feeds.splice(0)) feed.close();
        source?.[Symbol.dispose]();
        source = undefined;
      }
  }

  /**
   * The interrupt signal until the initial copy is complete, and then undefined. A later interrupt starts the
   * comparison instead of cancelling the import.
   */
  get #cancelSignal(): AbortSignal | undefined {
    return this.#syncedUntilMs === undefined ? this.#options.signal : undefined;
  }

  /** Throws if the source restarted and lost most of its keys, because following it would empty the target. */
  async #checkDataRetained(source: Source, previousSource: Source): Promise<void> {
    const restarted = source.restartedSince(previousSource);
    if (restarted.length === 0 && source.info.get('run_id') === previousSource.info.get('run_id')) return;
    for (const address of restarted)
      this.#options.report.notes.add(`${address} restarted; any writes that it lost are also removed from the copy`);
    const keys = await countKeys(source);
    const expectedKeys = this.#syncedUntilMs === undefined ? this.#initialKeyCount : this.#options.mirror.size;
    if (keys < expectedKeys / 2)
      throw new ClientError(
        'precondition-failed',
        `the source restarted with ${formatCount(keys, 'key')} instead of ${expectedKeys}; ${this.#options.report.direction.target} keeps the data copied so far. Use --replace to start over`,
      );
  }

  /**
   * Opens a feed for each primary, using replication if possible and key tracking otherwise. If a server supports
   * neither, its changes are found only by full passes.
   */
  async #openFeeds(source: Source): Promise<void> {
    const { display, maySync } = this.#options;
    this.#hasAllFeeds = true;
    this.#feedsReportAllChanges = true;
    for (const address of source.primaries) {
      display.showProgress(`requesting changes from ${address}`);
      const risk = maySync ? await describeReplicaRisk(source, address) : undefined;
      if (risk) display.printOnce(`not connecting as a replica of ${address}, because ${risk}`);
      const replica =
        maySync && !risk
          ? await ReplicationFeed.open(source, address, this.#changes, this.#positions.get(address), this.#cancelSignal)
          : undefined;
      if (replica instanceof ReplicationFeed) {
        this.#positions.set(address, replica.position);
        this.#feeds.push(replica);
        display.printOnce(replicaNotice);
        continue;
      }
      this.#feedsReportAllChanges = false;
      if (replica) display.printOnce(`${address} does not accept replicas: ${withoutArguments(replica)}`);
      const feed = await openTrackingFeed(source, address, this.#changes);
      if (feed instanceof ServerError) {
        display.printOnce(`${address} does not support key tracking: ${withoutArguments(feed)}`);
        this.#hasAllFeeds = false;
      } else this.#feeds.push(feed);
      display.printOnce(feed instanceof ServerError ? blindSpots.scan : blindSpots.tracking);
    }
  }

  /** Makes the initial copy, and then copies changes in rounds until the user interrupts. */
  async #follow(source: Source): Promise<void> {
    const { signal, display } = this.#options;
    let checkedAtMs = performance.now();
    while (!signal.aborted || this.#syncedUntilMs === undefined) {
      const startMs = performance.now();
      await this.#copyChanges(source);
      if (this.#changes.needsPass || !this.#hasAllFeeds) await this.#runFullPass(source);
      if (this.#syncedUntilMs === undefined)
        display.print(
          'all keys are copied. Stop all clients that use the source, then press Ctrl-C to compare both sides',
        );
      if (this.#syncedUntilMs === undefined || performance.now() - checkedAtMs > healthCheckIntervalMs) {
        this.#syncedUntilMs ??= startMs;
        await this.#updateHealth(source);
        checkedAtMs = performance.now();
      }
      if (!this.#changes.needsPass && !this.#isStale) this.#syncedUntilMs = startMs;
      this.#showLag();
      await delay(Math.max(minPauseMs, Math.min(maxPauseMs, performance.now() - startMs)));
    }
  }

  /** Schedules a full pass if the target lost keys or a clock offset changed, and updates `#isStale`. */
  async #updateHealth(source: Source): Promise<void> {
    const { mirror, clocks, display } = this.#options;
    if (await mirror.resetIfTargetLostKeys()) {
      display.print(`${lossText(this.#options.report.direction)}; copying all keys again`);
      this.#changes.needsPass = true;
    }
    await source.check();
    if (clocks.changes !== this.#seenClockChanges) this.#changes.needsPass = true;
    this.#seenClockChanges = clocks.changes;
    this.#isStale = false;
    for (const address of source.primaries) {
      const fault = linkFault(address, await source.fetchInfo(address, 'replication'));
      if (fault) display.print(fault);
      this.#isStale ||= fault !== undefined;
    }
  }

  /** Scans the whole source and copies what has changed. A pass that fails is scheduled again. */
  async #runFullPass(source: Source): Promise<void> {
    const { mirror, display, signal } = this.#options;
    let copiedAtMs = performance.now();
    this.#changes.needsPass = false;
    this.#seenClockChanges = this.#options.clocks.changes;
    const onProgress = async (keysRead: number, total: number): Promise<void> => {
      if (this.#syncedUntilMs !== undefined) this.#showLag();
      else {
        signal.throwIfAborted();
        display.showProgress(`copied ${formatCount(keysRead, 'key')}`, keysRead / total);
      }
      if (performance.now() - copiedAtMs < copyDuringPassIntervalMs) return;
      await this.#copyChanges(source);
      copiedAtMs = performance.now();
    };
    await mirror.runPass(source, { onProgress }).catch((error: unknown) => {
      this.#changes.needsPass = true;
      throw error;
    });
  }

  /** Waits for the feeds to catch up, and copies the keys and function libraries that they have reported. */
  async #copyChanges(source: Source): Promise<void> {
    const { mirror } = this.#options;
    for (const feed of this.#feeds) await feed.catchUp();
    await this.#changes.take((address, keys) => mirror.refresh(source, address, keys));
    if (!this.#changes.needsLibraries) return;
    this.#changes.needsLibraries = false;
    await mirror.copyLibraries(source).catch((error: unknown) => {
      this.#changes.needsLibraries = true;
      throw error;
    });
  }

  /** Copies the last changes, and compares both sides. */
  async #runFinalComparison(source: Source): Promise<void> {
    const { display, isFollowing } = this.#options;
    if (isFollowing) display.print('copying the last changes and comparing both sides');
    const copyChanges = async (): Promise<boolean> => {
      await this.#copyChanges(source);
      const hasSeenAll = this.#feedsReportAllChanges && !this.#changes.needsPass;
      // The caller runs the full pass.
      this.#changes.needsPass = false;
      return hasSeenAll;
    };
    await compareSides({ ...this.#options, source, copyChanges, signal: this.#cancelSignal });
  }

  /** Displays the lag once the initial copy is complete. Also updates `#copiedChangeCount` and `#changedAtMs`. */
  #showLag(): void {
    const { mirror, display } = this.#options;
    if (this.#syncedUntilMs === undefined) return;
    const nowMs = performance.now();
    if (mirror.writes + mirror.deletions !== this.#copiedChangeCount) this.#changedAtMs = nowMs;
    this.#copiedChangeCount = mirror.writes + mirror.deletions;
    display.showLag({
      lagMs: Math.round(nowMs - this.#syncedUntilMs),
      keys: mirror.size,
      quietMs: Math.round(nowMs - this.#changedAtMs),
    });
  }
}

async function countKeys(source: Source): Promise<number> {
  let keys = 0;
  for (const address of source.primaries) keys += sumOf((await source.keyCounts(address)).values());
  return keys;
}

/** Returns the message without the command arguments that Redis appends to an "unknown command" error. */
function withoutArguments({ message }: ServerError): string {
  return message.replace(/, with args.*/s, '');
}
