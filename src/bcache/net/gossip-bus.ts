import { type Clock, type Logger, pause, type Random } from '#base';
import { lan, listenAddresses, type Member, type Seeker, Serf } from '#serf';
import { type Bus, type BusHandlers, type BusMember, type BusStats, busProtocol, minProtocol } from '../bus/bus.ts';
import { CacheError } from '../errors.ts';
import { withTimeout } from '../time/wait.ts';
import { endpointOf } from './endpoint.ts';
import { frame } from './frame.ts';
import type { Identity } from './handshake.ts';
import { joinFailureMessage, type PeerFault } from './join-fault.ts';
import { Link } from './link.ts';
import { Listener } from './listener.ts';
import type { ResolvedNetwork } from './options.ts';
import { OwnPool } from './own-pool.ts';
import { PeerFaults } from './peer-faults.ts';
import { openFirstFreeAddress, parseListen, withPort } from './port-range.ts';
import { FormerMembers, searchOnce, slowPeerTimeoutMs } from './search.ts';
import { toListenError } from './start-fault.ts';
import { incarnationTag, parseIncarnation, portTag, protocolTag, startedMsOf } from './tags.ts';

export interface GossipBusOptions extends ResolvedNetwork {
  readonly node: string;
  /** Identifies this run of the node. It changes on every restart. */
  readonly incarnation: string;
  readonly listen: string;
  readonly maxQueueBytes: number;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
}

/** Delay before gossip restarts after this node lost an ID conflict. */
const restartDelayMs = 10_000;

/** Interval between searches at an address that may resolve to several nodes. */
const searchIntervalMs = 30_000;

/** How long `start` waits for the first reply. */
const firstReplyTimeoutMs = 2_100;

/** How long `stop` waits for a search, which introduces restarted nodes to the remaining members. */
const finalSearchTimeoutMs = 250;

/** Interval at which `stop` checks whether the send queues are empty. */
const drainPollMs = 5;

/** A bus that discovers members through Serf gossip, and connects each pair with one TCP stream per direction. */
export class GossipBus implements Bus {
  readonly #options: GossipBusOptions;
  readonly #clock: Clock;
  readonly #listener: Listener;
  #serf: Serf | undefined;
  #streamPort = 0;
  #handlers!: BusHandlers;
  /** Outgoing streams by member name. `instance` changes when the member restarts or moves to another address. */
  readonly #links = new Map<string, { link: Link; instance: string; member: BusMember }>();
  #isStopped = false;
  /** Keeps looking for nodes at the configured addresses. */
  #seeker: Seeker | undefined;
  readonly #formerMembers: FormerMembers;
  /** Decides whether a discovered node belongs to this application. */
  readonly #pool: OwnPool;
  readonly #peerFaults: PeerFaults;
  #stopTicks: () => void = () => {};
  readonly #gossipPorts: readonly number[];
  #hasHadPeers = false;
  /** Number of running searches. */
  #activeSearchCount = 0;
  #lastSearch: Promise<void> = Promise.resolve();
  /** Totals of the links that have been closed. `stats` adds the open links. */
  #closedLinkOverflows = 0;
  #closedLinkBytesSent = 0;
  readonly #lastErrorBySubject = new Map<string, string>();
  /** Members whose version is too old. */
  readonly #rejectedMembers = new Set<string>();

  constructor(options: GossipBusOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#formerMembers = new FormerMembers(options.clock);
    this.#gossipPorts = parseListen(options.listen).ports;
    this.#pool = new OwnPool(options.peers, this.#gossipPorts.length > 1, () => this.#serf);
    this.#peerFaults = new PeerFaults({
      peers: options.peers,
      endpointsOf: (peer) => this.#seeker?.endpointsOf(peer) ?? [],
      onIsolated: (error) => {
        this.#handlers.error(error);
        this.#handlers.stalled?.(error);
      },
      onReconnected: (message) => this.#handlers.resumed?.(message),
    });
    this.#listener = new Listener({
      identity: this.#identity,
      tls: options.tls,
      clock: this.#clock,
      onMessage: (from, message) => {
        // Do not require membership here, because a peer's stream can open before it joins or outlive its departure.
        if (!this.#isStopped && !this.#rejectedMembers.has(from)) this.#handlers.message(from, message);
      },
      onError: (error) => this.#report('listener', error),
    });
  }

  get #identity(): Identity {
    const { cluster, node, incarnation, keyring } = this.#options;
    return { cluster, node, incarnation, keys: () => keyring?.keys ?? [] };
  }

  async start(handlers: BusHandlers): Promise<void> {
    this.#handlers = handlers;
    handlers.searching?.(true);
    try {
      // A name such as localhost has several addresses. Gossip announces the first one.
      const [host] = await listenAddresses(parseListen(this.#options.listen).host);
      this.#streamPort = await this.#listener.listen(host!, this.#options.streamPort, this.#gossipPorts);
      this.#serf = await this.#startGossip();
    } catch (error) {
      await this.#listener.close().catch(() => {});
      throw toListenError(error as Error, this.#options);
    }
    this.#stopTicks = this.#clock.every(1_000, () => {
      // A node that has never had a peer reports `join-failed` instead.
      if (this.#hasHadPeers) this.#peerFaults.tick(this.members().map(({ address }) => address));
    });
    await this.#join(this.#serf);
  }

  /**
   * Reports that the cache contains data, so that a node without `peers` stops announcing that it is empty. A closing
   * node may hand its data to such an empty node (`own-pool.ts`).
   */
  onData(): void {
    this.#pool.onData();
  }

  /** The given peers, and the other ports of the `listen` range. */
  get #configuredAddresses(): string[] {
    const { address } = this.#serf!;
    const range = this.#gossipPorts.length > 1 ? this.#gossipPorts.map((port) => withPort(address, port)) : [];
    return [...this.#options.peers, ...range.filter((other) => other !== address)];
  }

  /**
   * Starts gossip on the first free `listen` port. The stream listener must be open, because gossip announces its port.
   */
  #startGossip(): Promise<Serf> {
    return openFirstFreeAddress(this.#options.listen, (bind) => this.#startGossipOn(bind));
  }

  async #startGossipOn(bind: string): Promise<Serf> {
    const { node, advertise, incarnation, cluster, keyring, logger } = this.#options;
    const serf = new Serf({
      ...lan(),
      // The two sides of a healed partition should find each other within seconds.
      reconnectIntervalMs: 5_000,
      leavePropagateDelayMs: 300,
      name: node,
      bind,
      ...(advertise && { advertise }),
      tags: {
        [portTag]: String(this.#streamPort),
        [incarnationTag]: incarnation,
        [protocolTag]: String(busProtocol),
        ...this.#pool.tags,
      },
      poolRule: this.#pool,
      label: `bcache/${cluster}`,
      startOf: (tags) => parseIncarnation(tags.get(incarnationTag)),
      ...(keyring && { keyring }),
      logger,
    });
    this.#subscribeToGossip(serf);
    await serf.start();
    return serf;
  }

  /** Restarts gossip after an ID conflict, in case the other node has left. */
  async #restartGossip(): Promise<void> {
    if (this.#isStopped) return;
    try {
      this.#serf = await this.#startGossip();
    } catch (error) {
      this.#report('restart', error as Error);
      this.#clock.after(restartDelayMs, () => void this.#restartGossip());
      return;
    }
    // `stop` may have been called while the sockets were opening.
    if (this.#isStopped) await this.#serf.stop();
    else await this.#join(this.#serf);
  }

  members(): readonly BusMember[] {
    const serf = this.#serf;
    if (serf === undefined) return [];
    const others = [...this.#links.values()].map(({ member }) => member);
    const { node, incarnation } = this.#options;
    const { address } = serf;
    const streams = withPort(address, this.#streamPort);
    const localMember = { id: node, address, streams, protocol: busProtocol, startedMs: startedMsOf(incarnation) };
    return [localMember, ...others];
  }

  broadcast(bytes: Uint8Array): void {
    if (this.#links.size === 0) return;
    const framed = frame(bytes);
    for (const { link } of this.#links.values()) link.send(bytes, framed);
  }

  send(to: string, bytes: Uint8Array): void {
    this.#links.get(to)?.link.send(bytes);
  }

  /** The cache calls this only when it closes (see `Bus.search`). */
  search(): void {
    this.#searchForSuccessor();
  }

  /**
   * Looks for restarted nodes that can take over this node's data, including empty nodes that it would otherwise
   * ignore.
   */
  #searchForSuccessor(): void {
    this.#pool.allowEmptySuccessor();
    if (this.#hasHadPeers) this.#searchAt(this.#formerMembers.addresses, this.#configuredAddresses);
  }

  /**
   * Tries each address once. Configured addresses are trusted. A former member's address may now belong to another
   * application, so the node there is checked before it is joined.
   */
  #searchAt(formerAddresses: readonly string[], configuredAddresses: readonly string[] = []): void {
    const isMissing = (address: string): boolean =>
      !this.#isStopped &&
      this.#formerMembers.addresses.includes(address) &&
      !this.members().some((member) => member.address === address);
    const endSearch = this.#beginSearch();
    const unconfiguredAddresses = formerAddresses.filter((address) => !configuredAddresses.includes(address));
    const searches = [
      searchOnce(this.#serf!, this.#clock, configuredAddresses, { isMissing, checksPool: false }),
      searchOnce(this.#serf!, this.#clock, unconfiguredAddresses, { isMissing, checksPool: true }),
    ];
    // Ignore the rejection, which means that gossip has stopped.
    this.#lastSearch = Promise.all(searches).then(endSearch, endSearch);
  }

  /** Reports that a search has started. Call the returned function when it ends. */
  #beginSearch(): () => void {
    this.#activeSearchCount++;
    this.#handlers.searching?.(true);
    return () => {
      if (--this.#activeSearchCount === 0 && !this.#isStopped) this.#handlers.searching?.(false);
      this.#reportIfAlone();
    };
  }

  #reportIfAlone(): void {
    if (this.#links.size === 0 && this.#activeSearchCount === 0 && !this.#isStopped) this.#handlers.alone();
  }

  /** Lets a running search finish and the send queues drain, and then leaves the cluster, all within `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    if (this.#isStopped) return;
    this.#stopTicks();
    this.#seeker?.stop();
    const endAtMs = this.#clock.monotonicMs() + timeoutMs;
    const leftMs = (): number => Math.max(0, endAtMs - this.#clock.monotonicMs());
    if (this.#hasHadPeers && this.#activeSearchCount > 0)
      await withTimeout(this.#clock, Math.min(finalSearchTimeoutMs, leftMs() / 2), this.#lastSearch);
    while (leftMs() > 0 && [...this.#links.values()].some(({ link }) => link.queuedBytes > 0))
      await pause(this.#clock, Math.min(drainPollMs, leftMs()));
    this.#isStopped = true;
    const serf = this.#serf;
    if (serf !== undefined) {
      await Promise.race([serf.leave(), pause(this.#clock, leftMs())]).catch(() => {});
      await serf.stop().catch(() => {});
    }
    for (const name of [...this.#links.keys()]) this.#closeLink(name);
    await this.#listener.close();
  }

  stats(): BusStats {
    let overflows = this.#closedLinkOverflows;
    let bytesSent = this.#closedLinkBytesSent;
    for (const { link } of this.#links.values()) {
      overflows += link.overflows;
      bytesSent += link.bytesSent;
    }
    return { overflows, bytesSent, refusals: this.#listener.refusals, bytesReceived: this.#listener.bytesReceived };
  }

  #subscribeToGossip(serf: Serf): void {
    const onMember = (member: Member): void => this.#openLink(member);
    serf.on('member-join', onMember);
    serf.on('member-update', onMember);
    serf.on('member-leave', (member) => this.#onMemberGone('member-leave', member));
    serf.on('member-failed', (member) => this.#onMemberGone('member-failed', member));
    serf.on('member-reap', (member) => this.#closeLink(member.name));
    // Serf itself logs the conflicts of other nodes.
    serf.on('conflict', ({ name, mine, existing, other }) => {
      const message = `two nodes use the id '${name}': ${existing} and ${other}`;
      if (mine) this.#report('conflict', new CacheError('duplicate-id', message));
    });
    serf.on('shutdown', (cause) => {
      const { node } = this.#options;
      const message = `another node uses the id '${node}': ${cause.message}. This node runs standalone and keeps retrying; give each node its own peerId`;
      this.#report('conflict', new CacheError('duplicate-id', message, { cause }));
      this.#seeker?.stop();
      for (const name of [...this.#links.keys()]) this.#closeLink(name);
      if (!this.#isStopped) this.#handlers.alone();
      this.#clock.after(restartDelayMs, () => void this.#restartGossip());
    });
  }

  /** Opens a stream to a member, replacing the existing stream if the member has restarted or changed its address. */
  #openLink(member: Member): void {
    // Port 0 means that the member has not announced a stream port.
    const port = Number(member.tags.get(portTag) ?? 0);
    if (member.name === this.#options.node || port === 0 || this.#isStopped) return;
    const instance = `${member.address}:${port}/${member.tags.get(incarnationTag)}`;
    const existing = this.#links.get(member.name);
    if (existing?.instance === instance) return;
    // A member without the tag uses the first protocol version.
    const protocol = Number(member.tags.get(protocolTag) ?? 1);
    if (protocol < minProtocol) {
      this.#rejectMember(member);
      return;
    }
    this.#rejectedMembers.delete(member.name);
    this.#closeLink(member.name);
    const link = new Link({
      identity: this.#identity,
      peer: member.name,
      peerIncarnation: member.tags.get(incarnationTag),
      host: member.address,
      port,
      tls: this.#options.tls,
      clock: this.#clock,
      random: () => this.#options.random.next(),
      maxQueueBytes: this.#options.maxQueueBytes,
      onOpen: () => {
        this.#lastErrorBySubject.delete(member.name);
        this.#handlers.connected(member.name);
      },
      onError: (error) => this.#report(member.name, error, member.name),
    });
    const busMember = {
      id: member.name,
      address: endpointOf(member.address, member.port),
      streams: endpointOf(member.address, port),
      protocol,
      startedMs: startedMsOf(member.tags.get(incarnationTag)),
    };
    this.#hasHadPeers = true;
    this.#links.set(member.name, { link, instance, member: busMember });
    this.#handlers.peers([...this.#links.keys()]);
    if (existing === undefined) this.#handlers.member('member-join', busMember);
  }

  /** Rejects a member whose protocol is too old, because its data could be inconsistent with the cluster's. */
  #rejectMember({ name, address }: Member): void {
    this.#closeLink(name);
    this.#rejectedMembers.add(name);
    const message = `peer '${name}' at ${address} runs a version before 0.13.0; upgrade all nodes to 0.13.0 first`;
    this.#report(name, new CacheError('handshake-refused', message), name);
  }

  #onMemberGone(type: 'member-leave' | 'member-failed', { name }: Member): void {
    const existing = this.#links.get(name);
    if (existing === undefined) return;
    this.#formerMembers.add(existing.member.address);
    // Gossip cannot tell a paused process from a dead one.
    if (type === 'member-failed') this.#searchAt([existing.member.address]);
    this.#closeLink(name);
    this.#handlers.member(type, existing.member);
    // This node may have been waiting for a state transfer from the departed member.
    this.#reportIfAlone();
  }

  #closeLink(name: string): void {
    const existing = this.#links.get(name);
    if (existing === undefined) return;
    existing.link.close();
    this.#closedLinkOverflows += existing.link.overflows;
    this.#closedLinkBytesSent += existing.link.bytesSent;
    this.#links.delete(name);
    this.#listener.drop(name);
    if (this.#isStopped) return;
    this.#handlers.peers([...this.#links.keys()]);
  }

  /** Contacts all configured peers concurrently, and keeps retrying unresponsive peers in the background. */
  async #join(serf: Serf): Promise<void> {
    const { peers, logger } = this.#options;
    const selfAddresses = new Set<string>();
    const faults = this.#peerFaults.byAddress;
    const endSearch = this.#beginSearch();
    this.#seeker = serf.seek(this.#configuredAddresses, {
      repeatMs: searchIntervalMs,
      slowMs: slowPeerTimeoutMs,
      onAllTried: () => {
        this.#pool.onResolved(peers.flatMap((peer) => this.#seeker!.endpointsOf(peer)));
        if (this.#links.size === 0 && faults.size > 0)
          this.#report('join', new CacheError('join-failed', joinFailureMessage(faults)));
        endSearch();
      },
      onReached: (address) => this.#peerFaults.found(address),
      onFound: (address, found) => {
        if (found === 'self' && !selfAddresses.has(address))
          logger.info({ address }, 'peer address points to this node; still looking for other peers');
        if (found === 'self') selfAddresses.add(address);
        else selfAddresses.delete(address);
      },
      onFault: (address, fault, reason) => {
        if (this.#peerFaults.failed(address, { text: fault, reason }))
          logger.info({ address, fault }, 'failed to reach a peer; retrying');
      },
    });
    const searchResult = await withTimeout(this.#clock, firstReplyTimeoutMs, this.#seeker.start());
    if (searchResult !== undefined || this.#links.size > 0) return;
    // No peer has replied in time. Report why, while the search continues.
    const unresponsivePeers = peers.filter((address) => !selfAddresses.has(address));
    const reasons = new Map<string, PeerFault>(
      unresponsivePeers.map((address) => [
        address,
        faults.get(address) ?? {
          text: `${address} did not respond within ${firstReplyTimeoutMs} ms`,
          reason: 'no-answer',
        },
      ]),
    );
    if (reasons.size > 0) this.#report('join', new CacheError('join-failed', joinFailureMessage(reasons)));
  }

  /** Reports an error, unless it repeats the previous error for the same subject. */
  #report(subject: string, error: Error, peer?: string): void {
    if (this.#isStopped || this.#lastErrorBySubject.get(subject) === error.message) return;
    this.#lastErrorBySubject.set(subject, error.message);
    this.#handlers.error(error, peer);
  }
}
