import { type NearOptions, NearReads } from '#client/simulation';
import { CommandType, type EntryView, ReadLevel, ReplyType } from '#protocol';
import { withIdempotency } from '#server/simulation';
import type { CacheAction } from '../checker/cache-model.ts';
import type { HistoryRecorder } from '../history.ts';
import type { VirtualProcess } from '../platform/process.ts';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import type { ClientCalls } from './calls.ts';
import type { ChangeLog } from './change-log.ts';
import { registers, textOf } from './requests.ts';

/**
 * Keys with fewer changes than the allowed age of a hit at the level `local`, so that a client that misses a change is
 * detected.
 */
export const seldomKeys: readonly string[] = Array.from({ length: 20 }, (_, i) => `seldom${i}`);

const hastyReads = 30;

export interface NearWorld {
  readonly scheduler: Scheduler;
  readonly history: HistoryRecorder<CacheAction>;
  readonly log: ChangeLog;
  nextClient(): number;
  nextValue(): string;
  counted(what: string): void;
  /** Whether clients must not write now. */
  isQuiet(): boolean;
  /**
   * Maximum time after which a hit at the level `local` must include a change that a node has applied, in virtual time.
   */
  readonly longestLagMs: number;
}

/**
 * An application with the real near cache of the client. All reads at the level `lease`, including hits, are added to
 * the history. At the level `local`, a hit may be old for a limited time, but never older than this client's own
 * writes.
 */
export class NearClient {
  readonly #world: NearWorld;
  readonly #calls: ClientCalls;
  readonly #reads: NearReads;
  readonly #isLease: boolean;
  readonly #name: string;
  /** The revisions of the last own writes. */
  readonly #written = new Map<string, number>();

  constructor(world: NearWorld, process: VirtualProcess, calls: ClientCalls, level: 'local' | 'lease') {
    this.#world = world;
    this.#calls = calls;
    this.#isLease = level === 'lease';
    this.#name = `near${world.nextClient()}`;
    // The smaller cache cannot hold all keys.
    const options: NearOptions = { level, maxBytes: world.scheduler.pick([2_000, 1_000_000]) };
    this.#reads = new NearReads(options, calls, process.clock);
  }

  /** Reads and writes until `isOver` returns true, or until its process ends. */
  async work(isOver: () => boolean): Promise<void> {
    const { scheduler } = this.#world;
    const pauseMs = scheduler.pick([50, 100, 400]);
    // A new application first reads all keys that it needs.
    for (let count = 0; !isOver(); count++) {
      await this.#calls.sleep(scheduler.between(0, count < hastyReads || scheduler.chance(0.3) ? 2 : pauseMs));
      const key = scheduler.pick(registers);
      if (!this.#isLease && scheduler.chance(0.5)) await this.#readSeldom(scheduler.pick(seldomKeys));
      else if (scheduler.chance(0.05) && !this.#world.isQuiet()) await this.#write(key);
      else await this.#read(key);
    }
    this.#reads.near.stop();
  }

  async #readSeldom(key: string): Promise<void> {
    const held = this.#reads.near.view(key);
    if (held) this.#checkLag(key, held.revision);
    else await this.#entry(key).catch(() => {});
  }

  #entry(key: string): Promise<EntryView | undefined> {
    return this.#reads.entry(
      key,
      () => this.#calls.limit({}),
      () => this.#fetch(key),
    );
  }

  async #read(key: string): Promise<void> {
    const { history, scheduler } = this.#world;
    const { near } = this.#reads;
    // Uses the methods that `get` and `getEntry` use.
    const held = this.#isLease && scheduler.chance(0.5) ? near.getValue(key) : near.view(key);
    if (held && !this.#isLease) return this.#checkLag(key, (held as EntryView).revision);
    const operation = history.invoke(this.#name, key, [{ f: 'get', key }]);
    try {
      if (held) this.#world.counted('near hit (lease)');
      const entry = held ? await held : await this.#entry(key);
      const value = entry instanceof Uint8Array ? entry : entry?.value;
      history.ok(operation, [{ f: 'get', key, value: textOf(value) }]);
    } catch {
      history.fail(operation);
    }
  }

  async #write(key: string): Promise<void> {
    const { history, nextValue } = this.#world;
    const value = nextValue();
    const bytes = Buffer.from(key);
    const asked: CacheAction = [{ f: 'set', key, value: textOf(Buffer.from(value)) }];
    const set = { type: CommandType.set, key: bytes, value: Buffer.from(value), ttlMs: 0, flags: 0 } as const;
    const operation = history.invoke(this.#name, key, asked);
    const done = this.#reads.near.beginWrite([bytes]);
    try {
      const { type, revision } = await this.#calls.ask(
        () => this.#calls.any(),
        ({ replica }) => replica.router.write(withIdempotency(set, `id ${value}`)),
      );
      if (type !== ReplyType.ok) throw new Error(`a write was answered with reply type ${type}`);
      this.#written.set(key, revision);
      history.ok(operation, asked);
    } catch {
      // The outcome is unknown.
    } finally {
      done();
    }
  }

  async #fetch(key: string): Promise<EntryView | undefined> {
    const options = { level: ReadLevel.linearizable };
    const found = await this.#calls.ask(
      () => this.#calls.any(),
      ({ replica }) => replica.router.read(Buffer.from(key), options),
    );
    return found && { value: Buffer.from(found.value), revision: found.revision, ttlMs: undefined };
  }

  #checkLag(key: string, revision: number): void {
    const { scheduler, log, longestLagMs, counted } = this.#world;
    counted('near hit (local)');
    const written = this.#written.get(key) ?? 0;
    const what = `${this.#name} is given revision ${revision} of ${key}`;
    // A renewal may lose the client's write, and keep an earlier revision.
    if (revision < written && !log.isKept(key, revision))
      throw new Violation('near', `${what} after it has written ${written}`);
    const next = log.after(key, revision);
    const lagMs = next ? scheduler.nowMs - next.appliedMs : 0;
    if (lagMs > longestLagMs)
      throw new Violation('near', `${what} ${lagMs.toFixed(0)} ms after ${next?.kind} ${next?.revision}`);
  }
}
