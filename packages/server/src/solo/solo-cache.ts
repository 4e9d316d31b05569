import type { Clock } from '@dcache/base';
import {
  type Command,
  type CommandHandler,
  CommandType,
  checkCommand,
  encodeLogEntry,
  type Found,
  maxLimits,
  type ReadOptions,
  type Reply,
  type ServerInfo,
  type WriteReceiver,
} from '@dcache/protocol/commands';
import type { RespCache } from '@dcache/redis';
import type { Bounds, ChangeListener, Find, FindView } from '@dcache/state';
import { CacheStateMachine, limited, unlessExpired } from '@dcache/state';
import type { EvictionPolicy, Store } from '@dcache/store';
import { report } from '../log/write-receiver.js';
import { ChangeFeed } from '../watch/change-feed.js';

/** Interval at which expired entries are removed, in milliseconds. */
const expiryMs = 100;
const watchBytes = 1_048_576;

/**
 * The replicated state without replicas: a write is applied at once. It gives the same replies as a cluster, because all of
 * them come from the state machine.
 */
export class SoloCache implements RespCache, CommandHandler {
  readonly changes: ChangeFeed;
  readonly servers: () => readonly ServerInfo[];
  readonly #clock: Clock;
  readonly #bounds: Bounds;
  #machine: CacheStateMachine;
  #index = 0;

  constructor(bounds: Bounds, clock: Clock, servers: () => readonly ServerInfo[]) {
    this.servers = servers;
    this.#clock = clock;
    this.#bounds = bounds;
    this.#machine = new CacheStateMachine(bounds);
    this.changes = new ChangeFeed({ maxBytes: watchBytes, appliedIndex: () => this.index });
    this.#machine.onChange = this.changes.take;
    clock.every(expiryMs, () => this.#expire());
  }

  /** Begins with a new state, because the time of a state never goes back. Revisions continue, so that `WATCH` sees the change. */
  reset(): void {
    this.#apply({ type: CommandType.clear });
    const { revision } = this;
    this.#machine = new CacheStateMachine(this.#bounds);
    this.#machine.continueAfter(revision);
    this.#apply();
    this.#machine.onChange = this.changes.take;
  }

  get store(): Store {
    return this.#machine.store;
  }

  get usage(): Store {
    return this.store;
  }

  get eviction(): EvictionPolicy {
    return this.#machine.eviction;
  }

  get index(): number {
    return this.#machine.appliedIndex;
  }

  get revision(): number {
    return this.#machine.revision;
  }

  nowMs(): number {
    return this.#clock.wallMs();
  }

  listen(listener: ChangeListener): () => void {
    return this.changes.listen(listener);
  }

  async write(command: Command): Promise<Reply> {
    checkCommand(command, maxLimits);
    return this.#apply(command);
  }

  withDefaults(command: Command): Command {
    return command;
  }

  submit(command: Command, receiver: WriteReceiver): void {
    // The caller may not expect its answer before this returns.
    report(this.write(command), receiver);
  }

  async look<Result>(_options: ReadOptions, look: (find: Find) => Result): Promise<Result> {
    return look(this.#find);
  }

  findNow(): Find {
    return this.#find;
  }

  views(): FindView {
    return this.#view;
  }

  async read(key: Uint8Array, { admit }: ReadOptions = {}): Promise<Found | undefined> {
    admit?.(this.#view(key)?.length ?? 0);
    return this.#find(key);
  }

  async readMany(keys: readonly Uint8Array[], { admit }: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    admit?.(keys.reduce((sum, key) => sum + (this.#view(key)?.length ?? 0), 0));
    return keys.map(limited(this.#find));
  }

  readonly #nowMs = (): number => this.nowMs();

  readonly #find: Find = (key) => unlessExpired(this.#machine.read(key), this.#nowMs);

  readonly #view: FindView = (key) => unlessExpired(this.store.view(key), this.#nowMs);

  #apply(...commands: readonly Command[]): Reply {
    const data = encodeLogEntry({ stampMs: Math.floor(this.nowMs()), commands });
    return this.#machine.apply({ data, index: ++this.#index, term: 1 })[0]!;
  }

  #expire(): void {
    const dueMs = this.store.nextExpiryMs();
    if (dueMs !== undefined && dueMs <= this.nowMs()) this.#apply();
  }
}
