import { DcacheError, type ReadLevel, type ReadOptions, type ServerInfo } from '@dcache/protocol/commands';
import type { CacheStateMachine, ChangeListener, Find, FindView } from '@dcache/state';
import type { EvictionPolicy, Store } from '@dcache/store';
import type { LogTime } from '../log/log-time.js';
import type { Contention } from '../peers/contention.js';
import type { JobLink } from '../peers/job-link.js';
import type { KeyLockClient } from '../peers/key-lock-client.js';
import type { ChangeFeed } from '../watch/change-feed.js';
import { RequestGate, type WriteSettings } from './request-gate.js';
import type { Router } from './router.js';

/** The requests of clients to a node of a cluster, for all protocols. */
export class Requests extends RequestGate {
  /** Locks to write what depends on reads. */
  readonly locks: KeyLockClient;
  /** Gives scripts to the leader. */
  readonly jobs: JobLink;
  readonly announceBusy: () => void;
  readonly #router: Router;
  readonly #stateMachine: CacheStateMachine;
  readonly #time: LogTime;
  readonly #changes: ChangeFeed;

  /** `settings` and `observeRead` are those of `RequestGate`. */
  constructor(
    router: Router,
    stateMachine: CacheStateMachine,
    time: LogTime,
    changes: ChangeFeed,
    { jobs, lockClient, announceBusy }: Pick<Contention, 'jobs' | 'lockClient' | 'announceBusy'>,
    settings: WriteSettings,
    observeRead: (isHit: boolean) => void,
  ) {
    super(router, settings, observeRead);
    this.#router = router;
    this.#stateMachine = stateMachine;
    this.#time = time;
    this.#changes = changes;
    this.locks = lockClient;
    this.jobs = jobs;
    this.announceBusy = announceBusy;
  }

  /** Calls `look` on one state of the store. See `Reader.look`. */
  look<Result>(options: ReadOptions, look: (find: Find) => Result): Promise<Result> {
    return this.counted(() => this.#router.reader.look(options, look));
  }

  /** Finds keys without waiting. Undefined if reads of the default level must wait. */
  findNow(): Find | undefined {
    this.check();
    return this.#router.reader.isLocal ? this.#router.reader.findLocal() : undefined;
  }

  /** As `Reader.views`. Also undefined while requests are refused. */
  views(level?: ReadLevel): FindView | Promise<FindView> | undefined {
    return this.state === 'open' ? this.#router.reader.views(level) : undefined;
  }

  /** Resolves when this node has applied all writes that were acknowledged before. */
  async barrier(): Promise<void> {
    this.check();
    await this.#router.reader.barrier();
  }

  /**
   * All members, or none on a node without a cluster. Throws `not-ready` on a joining node, which knows only some of
   * them.
   */
  override servers(): readonly ServerInfo[] {
    if (this.state === 'starting' || this.#router.knowsMembers()) return this.knownServers();
    throw new DcacheError('not-ready', 'this node does not know all members of the cluster yet; ask another');
  }

  /** The members that this node knows, which may be incomplete. Empty while it starts. */
  knownServers(): readonly ServerInfo[] {
    return this.state === 'starting' ? [] : this.#router.servers();
  }

  get store(): Store {
    return this.#stateMachine.store;
  }

  get usage(): Store {
    return this.store;
  }

  get level(): number {
    return this.#stateMachine.level;
  }

  get eviction(): EvictionPolicy {
    return this.#stateMachine.eviction;
  }

  /** Log time. */
  nowMs(): number {
    return this.#time.nowMs();
  }

  /** As `ChangeFeed.listen`. */
  listen(listener: ChangeListener): () => void {
    return this.#changes.listen(listener);
  }
}
