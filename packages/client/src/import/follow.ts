import { setTimeout as delay } from 'node:timers/promises';
import { ServerError } from '@dcache/protocol';
import { ClientError } from '../errors.js';
import { Changes, type Feed } from './changes.js';
import type { Display } from './display.js';
import type { Mirror } from './mirror.js';
import { type Position, ReplicationFeed } from './replication-feed.js';
import { amount, type Report } from './report.js';
import type { Source } from './source.js';
import { trackingFeed } from './tracking-feed.js';
import { LostError } from './wire.js';

export interface FollowOptions {
  readonly mirror: Mirror;
  readonly report: Report;
  readonly display: Display;
  /** Connects again. It may also try these addresses. */
  readonly reconnect: (known: readonly string[]) => Promise<Source>;
  readonly maySync: boolean;
  /** Whether the cluster has keys of its own. */
  readonly isMerging: boolean;
  /** Aborts when the user wants the comparison. Before the first copy is complete, it ends the import. */
  readonly signal: AbortSignal;
}

/** The pause after a round is as long as the round, within these limits. So a large busy key leaves the source time for its clients. */
const minPauseMs = 50;
const maxPauseMs = 1_000;
const reconnectMs = 500;
const primariesMs = 2_000;

const blindSpots = {
  tracking:
    'following with CLIENT TRACKING. It does not report consumer groups, functions and SWAPDB: these are copied at the end, so end the import before clients use the cluster',
  scan: 'following with SCAN alone. A change is seen only in the next pass over all keys, and a key that lives shorter than a pass may never be seen',
} as const;

/** Copies a running server and then its changes, until the user ends it. Then compares both sides. */
export class Follower {
  readonly #options: FollowOptions;
  readonly #changes = new Changes();
  readonly #positions = new Map<string, Position>();
  #feeds: Feed[] = [];
  /** Whether every server has a feed. */
  #seesChanges = false;
  /** The cluster has all changes before this time. Undefined until the first copy is complete. */
  #currentAtMs: number | undefined;
  #changedAtMs = 0;
  #changeCount = 0;

  constructor(options: FollowOptions) {
    this.#options = options;
  }

  /** Rejects with a `ClientError`. */
  async run(first: Source): Promise<void> {
    const { display, reconnect, signal } = this.#options;
    for (let [source, last]: [Source | undefined, Source] = [first, first]; ; source = undefined)
      try {
        if (!source) {
          source = await reconnect(last.primaries);
          await this.#checkSame(source, last);
          display.tell('connected to the source again');
          last = source;
        }
        await this.#openFeeds(source);
        await this.#follow(source);
        return await this.#finish(source);
      } catch (error) {
        if (!(error instanceof LostError)) throw error;
        if (signal.aborted)
          throw new ClientError(
            'unknown-outcome',
            `${error.message}; the last changes may be missing, and nothing was compared`,
          );
        display.tell(`${error.message}; trying the source again`);
        this.#showLag();
        await delay(reconnectMs);
      } finally {
        for (const feed of this.#feeds.splice(0)) feed.close();
        source?.[Symbol.dispose]();
      }
  }

  /** A source that has restarted without its data must not empty the cluster. */
  async #checkSame(source: Source, last: Source): Promise<void> {
    if (source.primaries.join() !== last.primaries.join()) {
      this.#changes.forget();
      this.#positions.clear();
    }
    if (source.info.get('run_id') === last.info.get('run_id')) return;
    let keys = 0;
    for (const address of source.primaries)
      for (const count of (await source.keyCounts(address)).values()) keys += count;
    const { size } = this.#options.mirror;
    if (keys < size / 2)
      throw new ClientError(
        'precondition-failed',
        `the source has restarted with ${amount(keys, 'key')} instead of ${size}; the cluster keeps what was copied, and --replace begins again`,
      );
  }

  async #openFeeds(source: Source): Promise<void> {
    const { display, maySync, signal } = this.#options;
    this.#seesChanges = true;
    for (const address of source.primaries) {
      display.progress(`asking ${address} for its changes`);
      const replica = maySync
        ? await ReplicationFeed.open(source, address, this.#changes, this.#positions.get(address), signal)
        : undefined;
      if (replica instanceof ReplicationFeed) {
        this.#positions.set(address, replica.position);
        this.#feeds.push(replica);
        continue;
      }
      if (replica) display.tellOnce(`${address} takes no replica: ${shortened(replica)}`);
      const feed = await trackingFeed(source, address, this.#changes);
      if (feed instanceof ServerError) {
        display.tellOnce(`${address} tracks no keys: ${shortened(feed)}`);
        this.#seesChanges = false;
      } else this.#feeds.push(feed);
      display.tellOnce(feed instanceof ServerError ? blindSpots.scan : blindSpots.tracking);
    }
  }

  async #follow(source: Source): Promise<void> {
    const { signal, display } = this.#options;
    let checkedAtMs = performance.now();
    while (!signal.aborted || this.#currentAtMs === undefined) {
      const startMs = performance.now();
      await this.#copyChanges(source);
      if (this.#changes.needsPass || !this.#seesChanges) await this.#pass(source);
      if (this.#currentAtMs === undefined)
        display.tell('all keys are copied. Stop the clients of the source, then press Ctrl-C to compare both sides');
      if (this.#currentAtMs === undefined || !this.#changes.needsPass) this.#currentAtMs = startMs;
      this.#showLag();
      if (startMs - checkedAtMs > primariesMs) {
        await source.checkPrimaries();
        checkedAtMs = startMs;
      }
      await delay(Math.max(minPauseMs, Math.min(maxPauseMs, performance.now() - startMs)));
    }
  }

  async #pass(source: Source): Promise<void> {
    const { mirror, display, signal } = this.#options;
    let copiedAtMs = performance.now();
    this.#changes.needsPass = false;
    const between = async (read: number, total: number): Promise<void> => {
      if (this.#currentAtMs !== undefined) this.#showLag();
      else {
        signal.throwIfAborted();
        display.progress(`copied ${amount(read, 'key')}`, read / total);
      }
      if (performance.now() - copiedAtMs < maxPauseMs) return;
      await this.#copyChanges(source);
      copiedAtMs = performance.now();
    };
    await mirror.pass(source, { between }).catch((error: unknown) => {
      this.#changes.needsPass = true;
      throw error;
    });
  }

  async #copyChanges(source: Source): Promise<void> {
    const { mirror } = this.#options;
    for (const feed of this.#feeds) await feed.catchUp();
    await this.#changes.take((address, keys) => mirror.refresh(source, address, keys));
    if (!this.#changes.needsLibraries) return;
    this.#changes.needsLibraries = false;
    await mirror.copyLibraries(source);
  }

  async #finish(source: Source): Promise<void> {
    const { mirror, report, display, isMerging } = this.#options;
    display.tell('copying the last changes, and comparing both sides');
    await source.checkPrimaries();
    await this.#copyChanges(source);
    const between = (read: number, total: number): void =>
      display.progress(`compared ${amount(read, 'key')}`, read / total);
    await mirror.pass(source, { between, isComparing: true });
    if (!isMerging) await mirror.reportOwnKeys();
    const { writes } = mirror;
    await this.#copyChanges(source);
    if (mirror.writes > writes)
      report.problems.add('keys changed in the source during the comparison, so clients still write to it');
  }

  #showLag(): void {
    const { mirror, display } = this.#options;
    if (this.#currentAtMs === undefined) return;
    const nowMs = performance.now();
    if (mirror.writes + mirror.deletions !== this.#changeCount) this.#changedAtMs = nowMs;
    this.#changeCount = mirror.writes + mirror.deletions;
    display.lag({
      lagMs: Math.round(nowMs - this.#currentAtMs),
      keys: mirror.size,
      quietMs: Math.round(nowMs - this.#changedAtMs),
    });
  }
}

function shortened({ message }: ServerError): string {
  return message.replace(/, with args.*/s, '');
}
