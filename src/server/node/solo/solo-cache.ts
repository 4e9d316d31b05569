import type { Clock } from '#base';
import {
  type Command,
  CommandType,
  checkCommand,
  encodeLogEntry,
  forwardResult,
  maxLimits,
  type ReadOptions,
  type Reply,
  type ServerInfo,
  type WriteObserver,
  type WriteReceiver,
} from '#protocol/commands';
import type { LibrariesListener, RespCache, Transact } from '#redis';
import type { Bounds, ChangeListener, Find, FindView } from '#state';
import { CacheStateMachine, unlessExpired, viewIn } from '#state';
import { type EvictionPolicy, latestEvictionVersion, type Store } from '#store';
import { firstRevisionOf, newClusterId } from '../../log/cluster-id.ts';
import { ChangeFeed } from '../../replica/watch/change-feed.ts';
import type { RequestTarget } from '../../serving/request-gate.ts';
import { ValueReader } from '../../serving/value-reader.ts';

/** Interval at which expired entries are removed, in milliseconds. */
const expiryIntervalMs = 100;
/** Size of the buffer of recent changes, from which watches resume. */
const watchBytes = 1_048_576;

/**
 * Runs the state machine without replication, applying each write immediately. Its replies match a cluster's, because
 * both come from the same state machine.
 */
export class SoloCache implements RespCache, RequestTarget {
  /** Always false, because writes are applied synchronously. */
  readonly isWriting = false;
  readonly changes: ChangeFeed;
  readonly servers: () => readonly ServerInfo[];
  readonly #clock: Clock;
  readonly #bounds: Bounds;
  readonly values: ValueReader = new ValueReader((options, read) => this.readStore(options, read), this);
  #machine: CacheStateMachine;
  #lastEntryIndex = 0;
  /** Pending read-modify-write tasks. They run at the end of this turn, or before the next write. */
  readonly #pendingTasks: (() => void)[] = [];

  constructor(bounds: Bounds, clock: Clock, servers: () => readonly ServerInfo[]) {
    this.servers = servers;
    this.#clock = clock;
    this.#bounds = bounds;
    this.#machine = newMachine(bounds);
    this.#machine.continueAfter(firstRevisionOf(newClusterId()));
    this.changes = new ChangeFeed({ maxBytes: watchBytes, appliedIndex: () => this.index });
    this.#machine.onChange = this.changes.record;
    this.#machine.onLibraries = this.changes.recordLibraries;
    clock.every(expiryIntervalMs, () => this.#expire());
  }

  /**
   * Deletes all data. This creates a new state machine, because the clock may have been rewound and a state machine's
   * time cannot go back. Revisions keep increasing, so that `WATCH` sees the change.
   */
  reset(): void {
    this.#apply({ type: CommandType.clear });
    const { revision } = this;
    this.#machine = newMachine(this.#bounds);
    this.#machine.continueAfter(revision);
    // An empty entry gives the new state machine the current time and log index.
    this.#apply();
    this.#machine.onChange = this.changes.record;
    this.#machine.onLibraries = this.changes.recordLibraries;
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

  listenToLibraries(listener: LibrariesListener): void {
    this.changes.listenToLibraries(listener);
  }

  write(command: Command): Promise<Reply> {
    return this.#write(command, undefined);
  }

  async #write(command: Command, observe: WriteObserver | undefined): Promise<Reply> {
    checkCommand(command, maxLimits);
    this.#runPendingTasks();
    this.#machine.observerOf = () => observe;
    try {
      return this.#apply(command);
    } finally {
      this.#machine.observerOf = () => undefined;
    }
  }

  /** Runs `compute` against the current data, and applies the write that it returns. A string result writes nothing. */
  transact(compute: Transact): Promise<Reply | undefined> {
    return new Promise((resolve, reject) => {
      const run = async (): Promise<Reply | undefined> => {
        const stampMs = Math.floor(this.nowMs());
        const write = compute((key) => unlessExpired(this.#machine.read(key), () => stampMs), stampMs);
        if (typeof write === 'string') return undefined;
        checkCommand(write, maxLimits);
        return this.#applyAt(stampMs, [write]);
      };
      this.#pendingTasks.push(() => run().then(resolve, reject));
      if (this.#pendingTasks.length === 1) setImmediate(() => this.#runPendingTasks());
    });
  }

  #runPendingTasks(): void {
    for (const run of this.#pendingTasks.splice(0)) run();
  }

  /** Returns the command unchanged, because the test server has no default TTL. */
  withDefaults(command: Command): Command {
    return command;
  }

  submit(command: Command, receiver: WriteReceiver): void {
    // Report asynchronously, because the caller may not expect a result before `submit` returns.
    forwardResult(this.#write(command, receiver.observe), receiver);
  }

  async readStore<Result>(_options: ReadOptions, read: (find: Find) => Result): Promise<Result> {
    return read(this.#find);
  }

  findNow(): Find {
    return this.#find;
  }

  views(): FindView {
    return this.#view;
  }

  readonly read: ValueReader['read'] = (key, options) => this.values.read(key, options);

  readonly readMany: ValueReader['readMany'] = (keys, options) => this.values.readMany(keys, options);

  readonly #nowMs = (): number => this.nowMs();

  readonly #find: Find = (key) => unlessExpired(this.#machine.read(key), this.#nowMs);

  readonly #view: FindView = (key) => viewIn(this.store, key, this.#nowMs);

  /**
   * Applies commands as one log entry. Returns the first command's reply. An entry without commands has no reply: it
   * only advances time, which expires keys.
   */
  #apply(...commands: readonly Command[]): Reply {
    return this.#applyAt(Math.floor(this.nowMs()), commands);
  }

  #applyAt(stampMs: number, commands: readonly Command[]): Reply {
    // Pass recent hits and misses to the eviction policy. Without replicas, they need not go through the log.
    const { store } = this;
    for (const key of store.takeTouched()) store.touch(key);
    store.resizeSmallQueue(store.takeMissedBytes());
    const data = encodeLogEntry({ stampMs, commands });
    return this.#machine.apply({ data, index: ++this.#lastEntryIndex, term: 1 })[0]!;
  }

  #expire(): void {
    const nextExpiryAtMs = this.store.nextExpiryMs();
    if (nextExpiryAtMs !== undefined && nextExpiryAtMs <= this.nowMs()) this.#apply();
  }
}

/** Creates the state machine. Its seed is fixed, so that a scan can continue after a restart with a data file. */
function newMachine(bounds: Bounds): CacheStateMachine {
  return new CacheStateMachine({ ...bounds, seed: 0, evictionVersion: latestEvictionVersion });
}
