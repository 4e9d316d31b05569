import { randomBytes } from 'node:crypto';
import { ArgumentError, systemClock } from '#base';
import {
  type Bus,
  type BusHandlers,
  type BusMember,
  type BusSettings,
  type BusStats,
  busProtocol,
  noStats,
  stalledSeconds,
} from '../bus/bus.ts';
import { CacheError } from '../errors.ts';
import { ChangeNotifier, withTimeout } from '../time/wait.ts';
import { checkClient, type RedisBusClient } from './redis-client.ts';
import { Connection } from './redis-connection.ts';
import { decodeFrame, encodeFrame, type Frame, senderOf } from './redis-frame.ts';
import { everyone } from './redis-outbox.ts';
import { type Locate, locatorOf } from './redis-servers.ts';
import { maxSilentTicks, Session } from './redis-session.ts';

export type { RedisBusClient } from './redis-client.ts';

/**
 * Returns a transport that replicates a cache through Redis pub/sub. Use it if your instances cannot connect to each
 * other. Every client of that Redis can read and change the cached data.
 *
 * ```ts
 * const cache = await createCache({ cluster: 'shop', bus: redisBus(new Redis(process.env.REDIS_URL)) });
 * ```
 *
 * The bus opens two connections with the settings of `client`, and closes them with the cache. It follows `client`
 * through failovers, but sends no command through it and does not close it.
 */
export function redisBus(client: RedisBusClient): Bus;
export function redisBus(client: RedisBusClient, extra?: unknown): Bus {
  checkClient(client);
  if (extra !== undefined)
    throw new ArgumentError(
      'redisBus takes no options; pass cluster to createCache, and TLS settings to the Redis client',
    );
  return new RedisBus(locatorOf(client));
}

/** The interval between heartbeats, and between connection attempts. */
const tickMs = 1_000;
/** How long `start` waits for Redis. */
const startTimeoutMs = 2_000;
/** The minimum time to wait for peers, because the reply to PUBLISH omits subscribers on other nodes of a cluster. */
const minSearchMs = 250;
/** The search for peers ends after this many ticks with a connection. */
const maxSearchTicks = maxSilentTicks;
const defaultMaxQueueBytes = 16 * 1024 * 1024;

/** Searches for peers and reports outages. `Connection` reconnects, and `Session` tracks the members. */
class RedisBus implements Bus {
  readonly #locate: Locate;
  /** A random ID for this run of the node, which also names its own channel. */
  readonly #instance = randomBytes(8).toString('hex');
  readonly #stats = { ...noStats };
  readonly #changes = new ChangeNotifier();
  #settings: BusSettings = {
    id: this.#instance,
    cluster: 'bcache',
    maxQueueBytes: defaultMaxQueueBytes,
    clock: systemClock,
  };
  #handlers!: BusHandlers;
  #localMember: BusMember | undefined;
  #prefix = '';
  #connection: Connection | undefined;
  #session: Session | undefined;
  /** Ticks since this node last received one of its own messages. */
  #ticksWithoutEcho = 0;
  /**
   * The initial search for peers ends when this many have replied. Infinity until the number of subscribers is known,
   * and undefined after the search.
   */
  #expectedPeers: number | undefined = Number.POSITIVE_INFINITY;
  /** The highest number of nodes that have replied, so that a node that replies and then leaves still counts. */
  #peakPeers = 0;
  #searchTicks = 0;
  #hasConnected = false;
  #hasReportedStranger = false;
  /** The first error of the current outage, and whether the outage has been reported as a long one. */
  #outage: { readonly error: CacheError; isStalled: boolean } | undefined;
  #stopTicks: () => void = () => {};

  constructor(locate: Locate) {
    this.#locate = locate;
  }

  async start(handlers: BusHandlers, settings: BusSettings = this.#settings): Promise<void> {
    if (this.#localMember !== undefined)
      throw new ArgumentError('this bus was already used; call redisBus once for each cache');
    const { id, cluster, clock } = settings;
    this.#settings = settings;
    this.#handlers = handlers;
    this.#localMember = { id, address: '', protocol: busProtocol, startedMs: Math.floor(clock.wallMs()) };
    this.#prefix = `bcache:${encodeURIComponent(cluster)}:`;
    this.#connection = new Connection({
      locate: this.#locate,
      channels: [everyone, this.#instance].map((name) => this.#prefix + name),
      testChannel: `${this.#prefix}${this.#instance}:test`,
      onMessage: (message) => this.#receive(message),
      onOpen: (database) => this.#join(database),
      onClose: (cause) => this.#onClose(cause),
    });
    handlers.searching?.(true);
    this.#stopTicks = clock.every(tickMs, () => this.#tick());
    await withTimeout(clock, startTimeoutMs, this.#connection.connect());
  }

  members(): readonly BusMember[] {
    return this.#localMember === undefined ? [] : [this.#localMember, ...(this.#session?.peers ?? [])];
  }

  broadcast(bytes: Uint8Array): void {
    this.#session?.send(undefined, bytes);
  }

  send(to: string, bytes: Uint8Array, isUrgent?: boolean): void {
    this.#session?.send(to, bytes, isUrgent);
  }

  /**
   * Does nothing, because new nodes announce themselves. Defining it makes a closing cache wait until they have its
   * data.
   */
  search(): void {}

  async stop(timeoutMs: number): Promise<void> {
    this.#stopTicks();
    const leave = async (): Promise<void> => {
      while (this.#session?.isFlushed === false) await this.#changes.next();
      const leavePublication = this.#publish(everyone, { kind: 'leave' });
      this.#endSession();
      await leavePublication;
    };
    await withTimeout(this.#settings.clock, timeoutMs, leave());
    this.#connection?.close();
    this.#endSession();
  }

  stats(): BusStats {
    return { ...this.#stats };
  }

  /** Announces this node on a new connection. */
  async #join(database: number): Promise<void> {
    const session = new Session({
      localMember: this.#localMember!,
      instance: this.#instance,
      database,
      maxQueueBytes: this.#settings.maxQueueBytes,
      clock: this.#settings.clock,
      handlers: this.#handlers,
      stats: this.#stats,
      publish: (to, frame) => this.#publish(to, frame),
      onPeersChanged: () => this.#updateSearch(this.#expectedPeers),
      onStranger: (member, otherDatabase) => this.#onStranger(member, otherDatabase, database),
    });
    this.#session = session;
    const subscriberCount = await this.#publish(everyone, { kind: 'join', member: this.#localMember! });
    if (this.#session !== session) return;
    session.countSubscribers(subscriberCount);
    this.#settings.clock.after(minSearchMs, () => {
      // One of the subscribers is this node.
      if (this.#session === session) this.#updateSearch(subscriberCount - 1);
    });
  }

  /** Counts the reply of a node that uses another database, and reports the first such node. */
  #onStranger({ id }: BusMember, otherDatabase: number, database: number): void {
    if (this.#expectedPeers !== undefined) this.#updateSearch(this.#expectedPeers);
    if (this.#hasReportedStranger) return;
    this.#hasReportedStranger = true;
    const message = `ignoring the node '${id}', whose Redis client uses database ${otherDatabase} instead of ${database}. Use the same database on all nodes of one cache, and a different cluster name for each environment`;
    this.#handlers.error(new CacheError('other-database', message));
  }

  /** Stops waiting for further peers. */
  #endSearch(): void {
    this.#updateSearch();
  }

  /** Ends the search once `requiredPeers` have replied. After the search, reports whether this node is alone. */
  #updateSearch(requiredPeers = 0): void {
    const peerCount = this.members().length - 1;
    this.#peakPeers = Math.max(this.#peakPeers, peerCount + (this.#session?.strangerCount ?? 0));
    if (this.#expectedPeers !== undefined) {
      if (this.#peakPeers < requiredPeers) {
        this.#expectedPeers = requiredPeers;
        return;
      }
      this.#expectedPeers = undefined;
      this.#handlers.searching?.(false);
    }
    if (peerCount === 0) this.#handlers.alone();
  }

  #tick(): void {
    this.#connection!.tick();
    if (++this.#ticksWithoutEcho >= stalledSeconds && this.#outage?.isStalled === false) {
      this.#outage.isStalled = true;
      this.#handlers.stalled?.(this.#outage.error);
    }
    this.#session?.tick();
    if (this.#session === undefined) return;
    this.#searchTicks++;
    // A subscriber that has not replied by now has failed, or is not a cache.
    if (this.#searchTicks === maxSearchTicks) this.#endSearch();
  }

  /** Publishes a frame, and returns the number of subscribers that received it. */
  #publish(to: string, frame: Frame): Promise<number> {
    if (this.#session === undefined) return Promise.resolve(0);
    const message = encodeFrame(this.#instance, frame);
    this.#stats.bytesSent += message.length;
    return this.#connection!.publish(this.#prefix + to, message);
  }

  #receive(message: Buffer): void {
    this.#stats.bytesReceived += message.length;
    const frame = decodeFrame(message);
    if (frame === undefined) {
      this.#stats.refusals++;
      return;
    }
    const from = senderOf(message);
    if (from === this.#instance) this.#onEcho();
    this.#session?.handleFrame(from, frame);
    this.#changes.notify();
  }

  /** Drops the peers of a connection that has ended. If it failed, reports the error once per outage. */
  #onClose(cause: (Error & { readonly code?: string }) | undefined): void {
    const session = this.#session;
    this.#endSession();
    session?.dropPeers();
    if (cause === undefined) return;
    this.#endSearch();
    if (this.#outage !== undefined) return;
    const message = `cannot replicate through Redis: ${cause.message || cause.code}. This node runs standalone and keeps retrying. Check that Redis is running, and that the client may use the channels ${this.#prefix}*`;
    const error = new CacheError(this.#hasConnected ? 'unreachable' : 'join-failed', message, { cause });
    this.#outage = { error, isStalled: false };
    this.#handlers.error(error);
  }

  /** Called when one of this node's own messages has come back. */
  #onEcho(): void {
    const wasStalled = this.#outage?.isStalled === true;
    this.#connection?.confirm();
    this.#hasConnected = true;
    this.#ticksWithoutEcho = 0;
    this.#outage = undefined;
    if (wasStalled) this.#handlers.resumed?.('replication through Redis has resumed');
  }

  #endSession(): void {
    this.#session?.close();
    this.#session = undefined;
    this.#changes.notify();
  }
}
