import { EventEmitter } from 'node:events';
import { utf8 } from '#base';
import { type ConflictReport, ConflictVote } from './conflict.ts';
import { parseAddress } from './core/address.ts';
import { maxMetaBytes } from './core/config.ts';
import type { SerfEvent, UserEvent } from './core/effects.ts';
import type { Member } from './core/roster.ts';
import { joinError, SerfError } from './errors.ts';
import { describeEndpoint, resolveEndpoints } from './host.ts';
import { handleInternalQuery, isInternalQuery } from './internal-query.ts';
import { type JoinOptions, joinAddress } from './join.ts';
import type { KeyManager } from './keys.ts';
import { OpenQueries } from './open-queries.ts';
import { checkTags, type ResolvedOptions, resolveOptions, type SerfOptions } from './options.ts';
import { createIncomingQuery, type IncomingQuery, type QueryHandle, type QueryOptions } from './query.ts';
import { createRunningNode, type RunningNode } from './running-node.ts';
import { Seeker, type SeekOptions } from './seeker.ts';
import { collectStats, type SerfStats } from './stats.ts';
import { CachingCodec, encodeTags } from './wire/codec.ts';

/** The events of a `Serf`, with the arguments of their listeners. */
export interface SerfEvents {
  /** A member joined or rejoined. */
  'member-join': [member: Member];
  'member-leave': [member: Member];
  'member-failed': [member: Member];
  /** The tags or the address of a member changed. */
  'member-update': [member: Member];
  /** A member was removed from the list permanently. */
  'member-reap': [member: Member];
  user: [event: UserEvent];
  query: [query: IncomingQuery];
  /** Two live members are using the same name. */
  conflict: [report: ConflictReport];
  /** The node stopped by itself. So far the only reason is that it lost its name (`SerfError` code `conflict`). */
  shutdown: [reason: SerfError];
}

/** How long after joining a member counts as the newcomer in a name conflict. */
const newcomerMs = 60_000;

type State = 'new' | 'starting' | 'running' | 'leaving' | 'left' | 'stopped';

/**
 * A member of a Serf pool. It joins and leaves the pool, tracks the other members, publishes its tags, and exchanges
 * user events and queries. It reports changes as events, and stops by itself if it loses its name to another member.
 * Its methods fail with a `SerfError`.
 */
export class Serf extends EventEmitter<SerfEvents> {
  readonly #options: ResolvedOptions;
  readonly #codec = new CachingCodec();
  readonly #queries: OpenQueries;
  readonly #seekers = new Set<Seeker>();
  readonly #vote: ConflictVote;
  /**
   * The address of the last other node that has used this member's name. `seek` uses it to tell that node from this
   * one.
   */
  #conflictingAddress: string | undefined;
  #tags: ReadonlyMap<string, string>;
  #state: State = 'new';
  #runningNode: RunningNode | undefined;
  #startPromise: Promise<void> | undefined;
  /** Resumes a pending `leave()`. */
  #onLeft: (() => void) | undefined;
  /** When this member last joined others while it was alone. A recent join makes it the newcomer in a name conflict. */
  #joinedAtMs = Number.NEGATIVE_INFINITY;

  /** Creates a node without starting it. Throws a `TypeError` that names an invalid option. */
  constructor(options: SerfOptions) {
    super();
    this.#options = resolveOptions(options);
    this.#queries = new OpenQueries(this.#options.timing.querySizeBytes);
    this.#tags = this.#options.tags;
    this.#checkTagsSize(this.#tags);
    this.#vote = new ConflictVote({
      query: (name, payload) => this.query(name, payload),
      endpoint: () => this.#requireRunning().endpoint,
      isNewcomer: () => this.#options.clock.monotonicMs() - this.#joinedAtMs < newcomerMs,
      isReachable: (to, name) => this.#requireRunning().driver.isReachable(to, name),
      keepsName: this.#options.keepsName,
      report: (report) => this.emit('conflict', report),
      onLost: (reason) => this.#stopAfterNameConflict(reason),
      nowMs: () => this.#options.clock.monotonicMs(),
      logger: this.#options.logger,
    });
  }

  /**
   * Binds UDP and TCP on one port and starts as a pool of one member. If there is a snapshot, it then tries to rejoin
   * in the background. Throws `SerfError` `address-in-use`, `address`, `io` or `keyring`. Throws `not-running`
   * if `stop()` is called while the sockets are opening.
   */
  async start(): Promise<void> {
    if (this.#state !== 'new')
      throw new SerfError('not-running', `a Serf instance can be started only once; this one is ${this.#state}`);
    this.#state = 'starting';
    try {
      this.#startPromise = this.#start();
      await this.#startPromise;
    } catch (error) {
      this.#state = 'stopped';
      throw error;
    }
  }

  /**
   * Joins the pool through the given addresses (`host:port` or `host`), and returns how many responded. If none did,
   * throws a `SerfError` with code `join-failed` that lists each failure, or the reason of `signal` if it was aborted.
   * Members that responded before an abort stay joined.
   */
  async join(addresses: readonly string[], options: JoinOptions = {}): Promise<number> {
    const { reached, faults } = await this.#join(addresses, options);
    if (reached === 0) {
      options.signal?.throwIfAborted();
      throw new SerfError(
        'join-failed',
        `failed to join any address: ${joinError(faults).message || 'no addresses were specified'}`,
      );
    }
    for (const { message: fault } of faults) this.#options.logger.warn({ fault }, 'failed to join an address');
    return reached;
  }

  /**
   * Searches for the members at the addresses until it has reached all of them. The returned object's `start()` tries
   * all addresses concurrently and returns the result. Afterwards the search continues, with pauses of one to fifteen
   * seconds, until it or this member is stopped. By contrast, `join` tries only once.
   */
  seek(addresses: readonly string[], options: SeekOptions = {}): Seeker {
    const { core, endpoint } = this.#requireRunning();
    const { clock, random } = this.#options;
    const { slowMs: timeoutMs, checksPool } = options;
    const seeker: Seeker = new Seeker({
      ...options,
      addresses,
      clock,
      random,
      resolve: async (address) => (await resolveEndpoints(address, endpoint.port)).map(describeEndpoint),
      join: async (target, signal, onConnect) => {
        const { reached, faults } = await this.#join([target], { signal, onConnect, timeoutMs, checksPool });
        if (reached === 0) throw joinError(faults);
        if (core.roster.withStatus('alive').some(({ name }) => name !== core.self.name)) return 'other';
        // This member is still alone, so the node that responded has its name: it is either itself or a duplicate.
        if (target !== this.#conflictingAddress) return 'self';
        throw new SerfError(
          'conflict',
          `the node at ${target} also has the name ${core.self.name}; give each node its own id`,
          { reason: 'same-name' },
        );
      },
      onStop: () => this.#seekers.delete(seeker),
      // Never contact this member's alternative addresses. A pending exchange with itself would prevent a concurrent
      // first contact from correcting its guessed address.
      isSelf: (target) => target === describeEndpoint(endpoint) || this.otherAddresses.includes(target),
      isMember: (target) => core.roster.withStatus('alive').some((member) => addressOf(member) === target),
    });
    this.#seekers.add(seeker);
    return seeker;
  }

  /** All known members, including this one, whatever their status. */
  members(): readonly Member[] {
    return this.#requireStarted().core.roster.members();
  }

  member(name: string): Member | undefined {
    return this.#requireStarted().core.roster.get(name);
  }

  localMember(): Member {
    return this.#requireStarted().core.self;
  }

  /** `host:port` at which other members reach this one. */
  get address(): string {
    return describeEndpoint(this.#requireStarted().endpoint);
  }

  /**
   * Alternative `ip:port` addresses, while this member is alone and has guessed its address. It switches to the address
   * that its first contact uses.
   */
  get otherAddresses(): readonly string[] {
    const { addressSelector, endpoint } = this.#requireStarted();
    return (addressSelector?.candidates ?? []).map(
      (host) => `${host.includes(':') ? `[${host}]` : host}:${endpoint.port}`,
    );
  }

  /** Replaces this member's tags. Resolves when they have been gossiped, or after `broadcastTimeoutMs`. */
  async setTags(tags: Readonly<Record<string, string>> | ReadonlyMap<string, string>): Promise<void> {
    const { driver, core } = this.#requireRunning();
    const validTags = checkTags(tags);
    this.#checkTagsSize(validTags);
    this.#tags = validTags;
    await this.#waitForGossip((done) => driver.run((_, nowMs) => core.setTags(nowMs, validTags, done)));
  }

  get tags(): ReadonlyMap<string, string> {
    return this.#tags;
  }

  /**
   * Sends an event to every member, including this one. Each delivers it at most once, in no particular order. Throws
   * `SerfError` `too-large`.
   */
  userEvent(name: string, payload: Uint8Array | string = '', options: { readonly coalesce?: boolean } = {}): void {
    const { driver, core } = this.#requireRunning();
    const { coalesce = true } = options;
    const bytes = typeof payload === 'string' ? utf8(payload) : payload;
    const limit = this.#options.timing.userEventSizeBytes;
    const body = { type: 'user-event', lTime: core.clocks.event, name, payload: bytes, coalesce } as const;
    // The limit applies to both the raw and the encoded event. The type byte of the `user` wrapper does not count.
    const encodedBytes = this.#codec.sizeOf({ type: 'user', body }) - 1;
    const size = Math.max(utf8(name).length + bytes.length, encodedBytes);
    if (size > limit) throw new SerfError('too-large', `event ${name} is ${size} bytes; the limit is ${limit}`);
    driver.run((_, nowMs) => core.userEvent(nowMs, name, new Uint8Array(bytes), coalesce));
  }

  /** Sends a query. Iterate over the result for acks and responses. Throws `SerfError` `too-large`. */
  query(name: string, payload: Uint8Array | string = '', options: QueryOptions = {}): QueryHandle {
    return this.#queries.send(this.#requireRunning(), name, payload, options);
  }

  /** Marks a failed member as left, so that no member waits for it. `prune` removes it immediately. */
  async forceLeave(name: string, options: { readonly prune?: boolean } = {}): Promise<void> {
    const { driver, core } = this.#requireRunning();
    await this.#waitForGossip((done) =>
      driver.run((_, nowMs) => core.forceLeave(nowMs, name, options.prune === true, done)),
    );
  }

  /**
   * Leaves the pool gracefully, so that the others see a leave and not a failure. Takes a second or more; afterwards
   * the node has stopped.
   */
  async leave(): Promise<void> {
    const { driver, core } = this.#requireRunning();
    this.#state = 'leaving';
    this.#stopSeekers();
    await new Promise<void>((resolve) => {
      this.#onLeft = resolve;
      driver.run((_, nowMs) => core.leave(nowMs));
    });
    this.#runningNode?.snapshot?.recordLeave();
    await this.#close('left');
  }

  /** Stops immediately, without a message to the pool. The others see a failure. */
  async stop(): Promise<void> {
    await this.#close('stopped');
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Current counters and clocks. */
  stats(): SerfStats {
    const { core, driver, keys } = this.#requireStarted();
    return collectStats(core, driver.counters, keys.isEncrypted);
  }

  /** Lists and changes the keys of all members. */
  get keys(): KeyManager {
    return this.#requireRunning().keys;
  }

  /**
   * Tries all addresses concurrently, and announces the join if any responded. Returns the number of addresses that
   * responded, and the errors of the others.
   */
  async #join(
    addresses: readonly string[],
    options: JoinOptions,
  ): Promise<{ readonly reached: number; readonly faults: readonly Error[] }> {
    const node = this.#requireRunning();
    const { driver, core } = node;
    const onResponse = (): void => {
      // Called before the response is merged, because the response may contain a conflict over this member's name. A
      // member that already knows others does not count as new: it has found a lost member, or is extending its pool.
      if (core.roster.size === 1) this.#joinedAtMs = this.#options.clock.monotonicMs();
    };
    const outcomes = await Promise.all(addresses.map((address) => joinAddress(address, node, options, onResponse)));
    const faults = outcomes.filter((fault) => fault !== undefined);
    const reached = addresses.length - faults.length;
    // If the node was stopped meanwhile, it sends nothing more.
    if (reached > 0 && this.#state === 'running') driver.run((_, nowMs) => core.announceJoin(nowMs));
    return { reached, faults };
  }

  async #start(): Promise<void> {
    const { clock, logger, name } = this.#options;
    const node = await createRunningNode({
      options: this.#options,
      codec: this.#codec,
      tags: this.#tags,
      onEvent: (event) => this.#onEvent(event),
      query: (query, payload) => this.query(query, payload),
    });
    const { core, driver, snapshot, endpoint } = node;
    if (this.#state !== 'starting') {
      await closeNode(node);
      throw new SerfError('not-running', 'the node was stopped during startup; create a new Serf to start again');
    }
    this.#runningNode = node;
    this.#state = 'running';
    // An empty call processes the core's initial effects and starts its timer.
    driver.run(() => {});
    // A listener of the first event may have stopped the node.
    if (this.#isClosed) return;
    snapshot?.start({
      clock,
      clocks: () => core.clocks,
      alive: () => core.roster.withStatus('alive').filter((member) => member.name !== name),
      rejoin: (address) => this.join([address]),
      name,
      isRunning: () => this.#state === 'running',
    });
    logger.info({ name, address: describeEndpoint(endpoint) }, 'gossip started');
  }

  #onEvent(event: SerfEvent): void {
    const { snapshot } = this.#requireStarted();
    switch (event.type) {
      case 'member-join':
      case 'member-leave':
      case 'member-failed':
      case 'member-update':
      case 'member-reap':
        snapshot?.recordMemberEvent(event.type, event.member);
        if (event.type === 'member-leave' || event.type === 'member-failed')
          for (const seeker of this.#seekers) seeker.lost(addressOf(event.member));
        this.emit(event.type, event.member);
        break;
      case 'user':
        this.emit('user', event.event);
        break;
      case 'query':
        this.#onQuery(event);
        break;
      case 'query-ack':
      case 'query-response':
      case 'query-done':
        this.#queries.onEvent(event);
        break;
      case 'conflict':
        if (event.mine) this.#conflictingAddress = describeEndpoint(event.other);
        this.#vote.onConflict(event);
        break;
      case 'replaced': {
        const message = `a newer instance of member ${this.#options.name} at ${describeEndpoint(event.by)} has taken over its name`;
        this.#stopAfterNameConflict(new SerfError('conflict', message));
        break;
      }
      case 'left':
        this.#onLeft?.();
    }
  }

  #onQuery({ query }: Extract<SerfEvent, { type: 'query' }>): void {
    const { core, driver, keys } = this.#requireStarted();
    const limit = this.#options.timing.queryResponseSizeBytes;
    const incoming = createIncomingQuery(query, (payload) => {
      const size = core.sizeOfResponse(query, payload);
      if (size > limit)
        throw new SerfError('too-large', `the response to ${query.name} is ${size} bytes; the limit is ${limit}`);
      return driver.run((_, nowMs) => core.respond(nowMs, query.lTime, query.id, new Uint8Array(payload)));
    });
    if (!isInternalQuery(query.name)) this.emit('query', incoming);
    else handleInternalQuery(incoming, { core, keys, logger: this.#options.logger, maxResponseBytes: limit });
  }

  /** Waits until a change has been gossiped, but not longer than `broadcastTimeoutMs`. */
  #waitForGossip(start: (done: () => void) => void): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#options.clock.after(this.#options.timing.broadcastTimeoutMs, resolve);
      start(() => {
        cancel();
        resolve();
      });
    });
  }

  #stopAfterNameConflict(reason: SerfError): void {
    this.#close('stopped').then(
      () => this.emit('shutdown', reason),
      (error: Error) => this.#options.logger.error({ error: error.message }, 'failed to close the sockets'),
    );
  }

  get #isClosed(): boolean {
    return this.#state === 'stopped' || this.#state === 'left';
  }

  async #close(state: 'left' | 'stopped'): Promise<void> {
    if (this.#isClosed) return;
    this.#state = state;
    this.#stopSeekers();
    this.#queries.finish();
    this.#onLeft?.();
    if (this.#runningNode !== undefined) await closeNode(this.#runningNode);
    // A pending `start()` closes what it has opened, and reports its error to its own caller.
    else await this.#startPromise?.catch(() => {});
  }

  #stopSeekers(): void {
    for (const seeker of this.#seekers) seeker.stop();
  }

  #checkTagsSize(tags: ReadonlyMap<string, string>): void {
    const { length } = encodeTags(tags);
    if (length > maxMetaBytes)
      throw new SerfError('too-large', `the encoded tags are ${length} bytes; the limit is ${maxMetaBytes}`);
  }

  /** Returns the node's components. Throws unless the node is running. */
  #requireRunning(): RunningNode {
    if (this.#runningNode === undefined || this.#state !== 'running')
      throw new SerfError(
        this.#state === 'left' ? 'left' : 'not-running',
        `the node is ${this.#state}; call this method after start() and before leave() or stop()`,
      );
    return this.#runningNode;
  }

  /** Like `#requireRunning`, but also works after the node has stopped, so that its last state stays readable. */
  #requireStarted(): RunningNode {
    if (this.#runningNode === undefined) throw new SerfError('not-running', 'the node was never started');
    return this.#runningNode;
  }
}

async function closeNode({ driver, snapshot, transport }: RunningNode): Promise<void> {
  driver.stop();
  await snapshot?.close();
  await transport.close();
}

/** `ip:port` of a member. */
function addressOf({ address, port }: Member): string {
  return describeEndpoint({ addr: parseAddress(address)!, port });
}
