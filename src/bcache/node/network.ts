import { type Bus, type BusHandlers, type BusMember, type BusStats, noStats } from '../bus/bus.ts';
import { Contacts } from '../bus/contacts.ts';
import { guardBus } from '../bus/guarded-bus.ts';
import { CacheError } from '../errors.ts';
import type { Events } from '../events/events.ts';
import type { Reporter } from '../events/reporter.ts';
import { GossipBus } from '../net/gossip-bus.ts';
import type { ResolvedOptions } from '../options.ts';
import { transportClock } from '../time/waking-clock.ts';

export interface NetworkHost {
  readonly peerId: string;
  /** Identifies this run of the node. It changes on every restart. */
  readonly incarnation: number;
  readonly options: ResolvedOptions;
  readonly events: Events;
  readonly reporter: Reporter;
}

/** Callbacks for network events. */
export interface NetworkHandlers extends Required<Omit<BusHandlers, 'member' | 'error' | 'stalled' | 'resumed'>> {
  /** Called if another member has the same ID as this node. */
  duplicate(error: Error): void;
}

const maxLeftPeers = 256;

/** This node's view of its peers, and the transport to them. There are no peers unless `listen` or `bus` is set. */
export class Network {
  readonly #host: NetworkHost;
  readonly #bus: Bus | undefined;
  readonly #contacts: Contacts;
  /** Members that have replied with their positions, which state how many of each node's updates they have received. */
  readonly #respondingPeers = new Set<string>();
  #hasLastPeerFailed = false;
  /** The latest members that have shut down in an orderly way. */
  readonly #leftPeers = new Set<string>();
  /** The ids of the other live members. */
  peers: readonly string[] = [];

  constructor(host: NetworkHost) {
    const { options, reporter } = host;
    this.#host = host;
    if (options.bus !== undefined) this.#bus = guardBus(options.bus, (error) => reporter.report(error));
    else if (options.listen !== undefined)
      this.#bus = new GossipBus({
        ...options,
        clock: transportClock(options.clock),
        node: host.peerId,
        incarnation: host.incarnation.toString(36),
        listen: options.listen,
      });
    this.#contacts = new Contacts({
      clock: options.clock,
      localMember: () => this.members()[0]!,
      onSilent: (error) => reporter.reportPersistent(error),
    });
  }

  /** Whether other nodes can exist. */
  get isShared(): boolean {
    return this.#bus !== undefined;
  }

  /** Whether this node has lost its last peer through a failure, so that others may be running without it. */
  get isCutOff(): boolean {
    return this.peers.length === 0 && this.#hasLastPeerFailed;
  }

  async start(handlers: NetworkHandlers): Promise<void> {
    const { events, reporter, peerId, options } = this.#host;
    const { cluster, maxQueueBytes, clock } = options;
    const busHandlers: BusHandlers = {
      message: (from, bytes) => handlers.message(from, bytes),
      peers: (ids) => {
        this.peers = ids;
        for (const peer of this.#respondingPeers) if (!ids.includes(peer)) this.#respondingPeers.delete(peer);
        handlers.peers(ids);
      },
      connected: (peer) => {
        this.#contacts.recordConnected(peer);
        handlers.connected(peer);
      },
      searching: (isSearching) => handlers.searching(isSearching),
      alone: () => handlers.alone(),
      member: (type, member) => {
        if (type === 'member-join') {
          this.#contacts.watch(member);
          reporter.joined(member);
        } else if (type === 'member-leave') this.#contacts.unwatch(member.id);
        this.#noteMembership(type, member.id);
        events.emitNow(type, member);
      },
      error: (error, peer) => {
        if (peer !== undefined) this.#contacts.recordFailure(peer, error);
        if (error instanceof CacheError && error.code === 'duplicate-id') handlers.duplicate(error);
        reporter.report(error);
      },
      stalled: (error) => reporter.stalled(error),
      resumed: (message) => reporter.resumed(message),
    };
    await this.#bus?.start(busHandlers, { id: peerId, cluster, maxQueueBytes, clock: transportClock(clock) });
  }

  #noteMembership(type: Parameters<BusHandlers['member']>[0], peer: string): void {
    this.#hasLastPeerFailed = type === 'member-failed';
    if (type === 'member-leave') this.#leftPeers.add(peer);
    else this.#leftPeers.delete(peer);
    if (this.#leftPeers.size > maxLeftPeers) this.#leftPeers.delete(this.#leftPeers.values().next().value!);
  }

  /** Whether a former peer has recently shut down, as opposed to having failed. */
  hasLeft(peer: string): boolean {
    return this.#leftPeers.has(peer);
  }

  /** All live members, this node first. */
  members(): readonly BusMember[] {
    const members = this.#bus?.members() ?? [];
    return members.length > 0 ? members : [{ id: this.#host.peerId, address: '' }];
  }

  stats(): BusStats {
    return this.#bus?.stats() ?? noStats;
  }

  /** Tells the gossip transport that the cache contains data. */
  onData(): void {
    if (this.#bus instanceof GossipBus) this.#bus.onData();
  }

  /** Sends to one member, or to all members if `to` is undefined. */
  send(to: string | undefined, bytes: Uint8Array, isUrgent?: boolean): void {
    if (to === undefined) this.#bus?.broadcast(bytes);
    else this.#bus?.send(to, bytes, isUrgent);
  }

  /** Records that a member has replied with its positions. */
  answered(peer: string): void {
    this.#contacts.unwatch(peer);
    this.#respondingPeers.add(peer);
  }

  /** Number of members whose positions this node knows, itself included. */
  get known(): number {
    return this.#respondingPeers.size + 1;
  }

  /** Why no other node was found, or why a discovered node is not responding. */
  get joinFault(): Error | undefined {
    return this.peers.length === 0 ? this.#host.reporter.joinFault : this.#contacts.fault;
  }

  /** Logs a warning about an unresponsive member. */
  reportSilent(peer: string): void {
    const member = this.members().find(({ id }) => id === peer);
    const address = member?.streams ?? member?.address;
    const message = `peer '${peer}' is not responding on ${address}; running fillers without it. Check that it is running and that the port is reachable`;
    this.#host.options.logger.warn({ peer, address }, message);
  }

  /** Starts a closing node's search for nodes that need its data. Returns false if the transport cannot search. */
  search(): boolean {
    this.#bus?.search?.();
    return this.#bus?.search !== undefined;
  }

  async stop(timeoutMs: number): Promise<void> {
    this.#contacts.close();
    await this.#bus?.stop(timeoutMs);
    // A member that joined meanwhile must not be reported as silent.
    this.#contacts.close();
  }
}
