import type { Clock } from '#base';
import { type BusHandlers, type BusMember, type BusStats, databaseProtocol } from '../bus/bus.ts';
import { CacheError } from '../errors.ts';
import type { Frame, Introduction, Part } from './redis-frame.ts';
import { Assembler } from './redis-lane.ts';
import { everyone, Outbox } from './redis-outbox.ts';

export interface SessionSetup {
  readonly localMember: BusMember;
  /** A random ID for this run of the node, which also names its own channel. */
  readonly instance: string;
  /** The Redis database of the application's client. Only nodes with the same database become peers. */
  readonly database: number;
  readonly maxQueueBytes: number;
  readonly clock: Clock;
  readonly handlers: BusHandlers;
  readonly stats: Record<keyof BusStats, number>;
  /** Publishes to an instance, or to `everyone`. Resolves with the number of subscribers, and never rejects. */
  readonly publish: (to: string, frame: Frame) => Promise<number>;
  readonly onPeersChanged: () => void;
  /** Called when a node turns out to use another database. */
  readonly onStranger: (member: BusMember, database: number) => void;
}

interface Peer {
  readonly instance: string;
  readonly member: BusMember;
  silentTicks: number;
}

/** A peer or connection has failed after this many silent ticks. Unlike a time limit, this tolerates our own pauses. */
export const maxSilentTicks = 5;
const maxPeers = 1_024;

/** Nodes of 0.13.0 and earlier do not, and would count an introduction as an invalid message. */
const announcesDatabase = ({ protocol = 0 }: BusMember): boolean => protocol >= databaseProtocol;

/** The members and queues of a Redis bus for the lifetime of one connection. */
export class Session {
  readonly #setup: SessionSetup;
  readonly #byInstance = new Map<string, Peer>();
  readonly #byId = new Map<string, Peer>();
  /** The silent ticks of each instance that uses another database. */
  readonly #strangers = new Map<string, number>();
  readonly #outbox: Outbox;
  readonly #assembler = new Assembler();
  /** Ticks left until this node rejoins. Each heartbeat of a newer process with this node's ID resets it. */
  #replacedTicks = 0;

  constructor(setup: SessionSetup) {
    this.#setup = setup;
    this.#outbox = new Outbox({ ...setup, onOverflow: () => setup.stats.overflows++ });
  }

  get peers(): BusMember[] {
    return Array.from(this.#byId.values(), ({ member }) => member);
  }

  /** The number of nodes that subscribe to the same channel, but use another database. */
  get strangerCount(): number {
    return this.#strangers.size;
  }

  get isFlushed(): boolean {
    return this.#outbox.isEmpty;
  }

  /** Sends to one member, or to all members if `to` is undefined. */
  send(to: string | undefined, bytes: Uint8Array, isUrgent = false): void {
    const peer = to === undefined ? undefined : this.#byId.get(to);
    if (to === undefined) this.#outbox.broadcast(bytes);
    else if (peer !== undefined) this.#outbox.send(peer.instance, bytes, isUrgent);
  }

  /** Reports how many subscribers received a message to `everyone`. */
  countSubscribers(count: number): void {
    this.#outbox.subscribers = count;
  }

  /** Sends a heartbeat and removes silent peers. A replaced node sends its heartbeat only to itself. */
  tick(): void {
    const { publish, localMember, instance } = this.#setup;
    if (this.#replacedTicks > 0) this.#replacedTicks--;
    const to = this.#replacedTicks > 0 ? instance : everyone;
    void publish(to, { kind: 'heartbeat', member: localMember }).then((count) => this.countSubscribers(count));
    for (const peer of this.#byId.values())
      if (++peer.silentTicks > maxSilentTicks) this.#remove(peer, 'member-failed');
    for (const [stranger, silentTicks] of this.#strangers)
      if (silentTicks < maxSilentTicks) this.#strangers.set(stranger, silentTicks + 1);
      else this.#strangers.delete(stranger);
    this.#outbox.tick();
  }

  /** Handles a frame. `from` is the sender's instance, a random ID that changes on each start. */
  handleFrame(from: string, frame: Frame): void {
    const isEcho = from === this.#setup.instance;
    const peer = this.#byInstance.get(from);
    if (frame.kind === 'shared' && (isEcho || peer !== undefined)) this.#outbox.observe(from, frame);
    if (isEcho) return;
    // A replaced node must not become a peer of the others.
    if (frame.kind === 'hello' && this.#replacedTicks === 0) this.#introduce(from, 'welcome');
    if (peer === undefined) {
      if ('member' in frame) this.#meet(from, frame);
      return;
    }
    peer.silentTicks = 0;
    if ('bytes' in frame) this.#receive(peer, frame);
    else if (frame.kind === 'join') this.#greet(peer);
    else if (frame.kind === 'leave') this.#remove(peer, 'member-leave');
    else if (frame.kind === 'ack') this.#outbox.acknowledge(from, frame.position);
    else if (frame.kind === 'probe') void this.#setup.publish(from, { kind: 'ack', position: frame.position });
  }

  /** Drops the queued broadcasts, and stops their timer. */
  close(): void {
    this.#outbox.close();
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

  /** Handles an announcement from a process that is not a peer. Asks for its database before adding it. */
  #meet(instance: string, frame: Extract<Frame, { member: BusMember }>): void {
    const { database, localMember, onStranger } = this.#setup;
    if ('database' in frame && frame.database !== database) {
      if (this.#strangers.size < maxPeers) this.#strangers.set(instance, 0);
      onStranger(frame.member, frame.database);
    } else if ('database' in frame || !announcesDatabase(frame.member)) this.#add(instance, frame.member);
    else if (frame.kind === 'heartbeat' && this.#strangers.has(instance)) this.#strangers.set(instance, 0);
    // A replaced node only has to learn whether the process with its ID is still running.
    else if (this.#replacedTicks === 0 || frame.member.id === localMember.id) this.#introduce(instance, 'hello');
  }

  #introduce(instance: string, kind: Introduction['kind']): void {
    const { publish, localMember, database } = this.#setup;
    void publish(instance, { kind, member: localMember, database });
  }

  /** Adds a process that has announced itself as a peer, unless it loses an ID conflict or there are too many. */
  #add(instance: string, member: BusMember): void {
    const { localMember, handlers } = this.#setup;
    // If two processes share an ID, the newer one wins.
    const isNewerThan = (other: BusMember, otherInstance: string): boolean =>
      member.startedMs === other.startedMs ? instance > otherInstance : member.startedMs! > other.startedMs!;
    if (member.id === localMember.id && isNewerThan(localMember, this.#setup.instance)) this.#onDuplicateId();
    if (member.id === localMember.id || this.#replacedTicks > 0) return;
    const existing = this.#byId.get(member.id);
    if (existing === undefined && this.#byId.size >= maxPeers) return;
    if (existing !== undefined && !isNewerThan(existing.member, existing.instance)) return;
    if (existing !== undefined) this.#remove(existing, 'member-failed');
    const peer = { instance, member, silentTicks: 0 };
    this.#outbox.add(instance);
    this.#byId.set(member.id, peer);
    this.#byInstance.set(instance, peer);
    handlers.peers([...this.#byId.keys()]);
    handlers.member('member-join', member);
    this.#greet(peer);
    this.#setup.onPeersChanged();
  }

  /** Announces this node to a new peer, which ignores this node's messages until then. */
  #greet({ instance, member }: Peer): void {
    if (announcesDatabase(member)) this.#introduce(instance, 'welcome');
    else void this.#setup.publish(instance, { kind: 'heartbeat', member: this.#setup.localMember });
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
    this.#outbox.remove(instance);
    this.#setup.handlers.peers([...this.#byId.keys()]);
    this.#setup.handlers.member(type, member);
    this.#setup.onPeersChanged();
  }
}
