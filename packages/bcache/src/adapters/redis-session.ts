import type { BusHandlers, BusMember, BusStats } from '../bus/bus.js';
import { CacheError } from '../errors.js';
import type { Frame, Part } from './redis-frame.js';
import { Assembler, Lane } from './redis-lane.js';

export interface SessionSetup {
  readonly localMember: BusMember;
  /** A random ID for this run of the node, which also names its own channel. */
  readonly instance: string;
  readonly maxQueueBytes: number;
  readonly handlers: BusHandlers;
  readonly stats: Record<keyof BusStats, number>;
  /** Publishes to an instance, or to `everyone`. */
  readonly publish: (to: string, frame: Frame) => void;
  readonly onPeersChanged: () => void;
}

interface Peer {
  readonly instance: string;
  readonly member: BusMember;
  readonly lane: Lane;
  silentTicks: number;
}

/** The name of the channel to which all nodes subscribe. */
export const everyone = 'all';
/** A peer or connection has failed after this many silent ticks. Unlike a time limit, this tolerates our own pauses. */
export const maxSilentTicks = 5;
const maxPeers = 1_024;

/** The members and queues of a Redis bus for the lifetime of one connection. */
export class Session {
  readonly #setup: SessionSetup;
  readonly #byInstance = new Map<string, Peer>();
  readonly #byId = new Map<string, Peer>();
  /** Broadcasts are paced by this node's own subscription, so that a slow peer does not delay the others. */
  readonly #broadcastLane: Lane;
  readonly #assembler = new Assembler();
  /** Ticks left until this node rejoins. Each heartbeat of a newer process with this node's ID resets it. */
  #replacedTicks = 0;

  constructor(setup: SessionSetup) {
    const { maxQueueBytes, instance, publish } = setup;
    this.#setup = setup;
    this.#broadcastLane = new Lane('shared', maxQueueBytes, (frame) =>
      publish(frame.kind === 'probe' ? instance : everyone, frame),
    );
  }

  get peers(): BusMember[] {
    return Array.from(this.#byId.values(), ({ member }) => member);
  }

  get isFlushed(): boolean {
    return this.#broadcastLane.isEmpty && [...this.#byId.values()].every(({ lane }) => lane.isEmpty);
  }

  /** Sends to one member, or to all members if `to` is undefined. */
  send(to: string | undefined, bytes: Uint8Array): void {
    const lane = to === undefined ? this.#broadcastLane : this.#byId.get(to)?.lane;
    if (lane === undefined || this.#byId.size === 0) return;
    const isQueued = lane.send(bytes);
    if (!isQueued) this.#setup.stats.overflows++;
  }

  /** Sends a heartbeat and removes silent peers. A replaced node sends its heartbeat only to itself. */
  tick(): void {
    const { publish, localMember, instance } = this.#setup;
    if (this.#replacedTicks > 0) this.#replacedTicks--;
    publish(this.#replacedTicks > 0 ? instance : everyone, { kind: 'heartbeat', member: localMember });
    this.#broadcastLane.tick();
    for (const peer of this.#byId.values()) {
      peer.silentTicks++;
      if (peer.silentTicks > maxSilentTicks) this.#remove(peer, 'member-failed');
      else peer.lane.tick();
    }
  }

  /** Handles a frame. `from` is the sender's instance, a random ID that changes on each start. */
  handleFrame(from: string, frame: Frame): void {
    if (from === this.#setup.instance) {
      if (frame.kind === 'probe') this.#broadcastLane.acknowledge(frame.position);
      return;
    }
    const peer = this.#byInstance.get(from);
    if (peer === undefined) {
      if ('member' in frame) this.#add(from, frame.member);
      return;
    }
    peer.silentTicks = 0;
    if ('bytes' in frame) this.#receive(peer, frame);
    else if (frame.kind === 'join') this.#greet(peer);
    else if (frame.kind === 'leave') this.#remove(peer, 'member-leave');
    else if (frame.kind === 'ack') peer.lane.acknowledge(frame.position);
    else if (frame.kind === 'probe') this.#setup.publish(from, { kind: 'ack', position: frame.position });
  }

  dropPeers(): void {
    for (const peer of this.#byId.values()) this.#remove(peer, 'member-failed');
  }

  #receive({ instance, member }: Peer, part: Part): void {
    const message = this.#assembler.add(instance, part);
    try {
      if (message !== undefined) this.#setup.handlers.message(member.id, message);
    } catch (error) {
      this.#setup.stats.refusals++;
      this.#setup.handlers.error(error as Error, member.id);
    }
  }

  /** Adds a process that has announced itself as a peer, unless it loses an ID conflict or there are too many. */
  #add(instance: string, member: BusMember): void {
    const { localMember, handlers, maxQueueBytes, publish } = this.#setup;
    // If two processes share an ID, the newer one wins.
    const isNewerThan = (other: BusMember, otherInstance: string): boolean =>
      member.startedMs === other.startedMs ? instance > otherInstance : member.startedMs! > other.startedMs!;
    if (member.id === localMember.id && isNewerThan(localMember, this.#setup.instance)) this.#onDuplicateId();
    if (member.id === localMember.id || this.#replacedTicks > 0) return;
    const existing = this.#byId.get(member.id);
    if (existing === undefined && this.#byId.size >= maxPeers) return;
    if (existing !== undefined && !isNewerThan(existing.member, existing.instance)) return;
    if (existing !== undefined) this.#remove(existing, 'member-failed');
    const lane = new Lane('direct', maxQueueBytes, (frame) => publish(instance, frame));
    const peer = { instance, member, lane, silentTicks: 0 };
    this.#byId.set(member.id, peer);
    this.#byInstance.set(instance, peer);
    handlers.peers([...this.#byId.keys()]);
    handlers.member('member-join', member);
    this.#greet(peer);
    this.#setup.onPeersChanged();
  }

  /** Sends a heartbeat to a new peer, which ignores this node's messages until it has received one. */
  #greet({ instance, member }: Peer): void {
    this.#setup.publish(instance, { kind: 'heartbeat', member: this.#setup.localMember });
    this.#setup.handlers.connected(member.id);
  }

  #onDuplicateId(): void {
    const { localMember, handlers } = this.#setup;
    const message = `another node uses the id '${localMember.id}'. This node runs standalone until that node stops; give each node its own peerId`;
    if (this.#replacedTicks === 0) handlers.error(new CacheError('duplicate-id', message));
    this.#replacedTicks = maxSilentTicks;
    this.dropPeers();
  }

  #remove({ instance, member }: Peer, type: 'member-leave' | 'member-failed'): void {
    this.#byId.delete(member.id);
    this.#byInstance.delete(instance);
    this.#assembler.forget(instance);
    this.#setup.handlers.peers([...this.#byId.keys()]);
    this.#setup.handlers.member(type, member);
    this.#setup.onPeersChanged();
  }
}
