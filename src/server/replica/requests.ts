import type { Caller } from '#base';
import { DcacheError, type ReadLevel, type Reply, type ServerInfo, type ServingMonitor } from '#protocol/commands';
import type { LibrariesListener, StoreReadOptions, Transact } from '#redis';
import type { CacheStateMachine, ChangeListener, Find, FindView } from '#state';
import type { EvictionPolicy, Store } from '#store';
import type { TaskLink } from '../cluster/peers/task-link.ts';
import type { LogTime } from '../log/log-time.ts';
import { RequestGate, type WriteSettings } from '../serving/request-gate.ts';
import type { Router } from './router.ts';
import type { TaskRunner } from './task-runner.ts';
import type { ChangeFeed } from './watch/change-feed.ts';

/** Handles client requests on a cluster node, for all protocols. */
export class Requests extends RequestGate {
  /** Sends tasks to the leader. */
  readonly tasks: TaskLink;
  /** Tells the followers that this leader may be unresponsive for a while, so that they start no election. */
  readonly announceBusy: () => void;
  readonly #runner: TaskRunner;
  readonly #router: Router;
  readonly #stateMachine: CacheStateMachine;
  readonly #time: LogTime;
  readonly #changes: ChangeFeed;

  /** See `RequestGate` for `settings` and `observeRead`. */
  constructor(
    serving: ServingMonitor,
    router: Router,
    stateMachine: CacheStateMachine,
    time: LogTime,
    changes: ChangeFeed,
    runner: TaskRunner,
    settings: WriteSettings,
    observeRead: (isHit: boolean) => void,
  ) {
    super(serving, router, settings, observeRead);
    this.#router = router;
    this.#stateMachine = stateMachine;
    this.#time = time;
    this.#changes = changes;
    this.#runner = runner;
    this.tasks = runner.link;
    this.announceBusy = () => runner.announceBusy();
  }

  /** Computes a write from the leader's state, and appends it with the default TTL. See `TaskRunner.transact`. */
  transact(compute: Transact, clients: () => number): Promise<Reply | undefined> {
    return this.runCounted(() =>
      this.#runner.transact((find, nowMs) => {
        const write = compute(find, nowMs);
        return typeof write === 'string' ? write : this.withDefaults(write);
      }, clients),
    );
  }

  /** Checks whether a task's client has given up. See `AbandonedWrites.screen`. */
  screen(caller: Caller | undefined, submittedAtMs: number): Promise<void> | undefined {
    return this.#router.screen(caller, submittedAtMs);
  }

  /** See `AbandonedWrites.holdInput`. */
  holdInput(caller: Caller): Promise<void> | undefined {
    return this.#router.holdInput(caller);
  }

  /** Calls `read` on a consistent state of the store. See `ReplicaReader.readStore`. */
  readStore<Result>(options: StoreReadOptions, read: (find: Find) => Result): Promise<Result> {
    return this.runCounted(() => this.#router.reader.readStore(options, read));
  }

  /** Starts a barrier for a later read. Returns undefined if none is needed, or if requests are not being admitted. */
  beginBarrier(): Promise<void> | undefined {
    return this.tryAdmit() ? this.#router.reader.beginBarrier() : undefined;
  }

  /** Returns a synchronous lookup function, or undefined if reads at the default level must wait. */
  findNow(): Find | undefined {
    return this.#router.reader.isLocal && this.tryAdmit() ? this.#router.reader.findLocal() : undefined;
  }

  /** See `ReplicaReader.views`. Also returns undefined while the gate is not accepting requests. */
  views(level?: ReadLevel): FindView | Promise<FindView> | undefined {
    return this.tryAdmit() ? this.#router.reader.views(level) : undefined;
  }

  /** Resolves when this node has applied all writes acknowledged before this call. If it fails, use `readStore`. */
  barrier(): Promise<void> {
    return this.runCounted(() => this.#router.reader.barrier(/* failsFast */ true));
  }

  /**
   * Returns all members, or none if this node has no cluster. Throws `not-ready` while the node is joining, because its
   * list is incomplete.
   */
  override servers(): readonly ServerInfo[] {
    if (this.serving.phase === 'starting' || this.#router.knowsMembers()) return this.knownServers();
    throw new DcacheError('not-ready', 'this node does not know all cluster members yet; try another node');
  }

  /** Returns the members known to this node. The list may be incomplete, and is empty during startup. */
  knownServers(): readonly ServerInfo[] {
    return this.serving.phase === 'starting' ? [] : this.#router.servers();
  }

  get store(): Store {
    return this.#stateMachine.store;
  }

  /** The source of the statistics that Redis commands such as `INFO` report. */
  get usage(): Store {
    return this.store;
  }

  get eviction(): EvictionPolicy {
    return this.#stateMachine.eviction;
  }

  get revision(): number {
    return this.#stateMachine.revision;
  }

  /** Returns the log time, the clock by which the cluster expires entries. */
  nowMs(): number {
    return this.#time.nowMs();
  }

  /** Calls `listener` for each applied change. Returns a function that removes the listener. */
  listen(listener: ChangeListener): () => void {
    return this.#changes.listen(listener);
  }

  listenToLibraries(listener: LibrariesListener): void {
    this.#changes.listenToLibraries(listener);
  }
}
