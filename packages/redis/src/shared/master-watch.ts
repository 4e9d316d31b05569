import type { Clock } from '@dcache/base';
import { RelayTopic } from '@dcache/protocol/commands';
import type { RespRelay } from '../node/peers.js';
import type { RespRole } from './roles.js';
import type { Subscriptions } from './subscriptions.js';
import { type Place, type Topology, watchedBy } from './topology.js';

/** The name in most examples. Some clients look for their name in the list of all masters. */
export const usualName = 'mymaster';
/** The channel on which a Sentinel names the new master. */
export const switchChannel = '+switch-master';
/** Interval at which a new master is noticed while clients may want to know, in milliseconds. An idle node is awake then anyway. */
const pollIntervalMs = 400;
/** Maximum number of remembered names, and their maximum length. */
const maxNames = 1_000;
const maxNameLength = 1_024;
/** A name is sent to the other nodes at most once in this time, in milliseconds. They may have restarted since. */
const shareMs = 5_000;

interface Watched extends Topology {
  readonly subscriptions: Subscriptions;
  readonly relay: Pick<RespRelay, 'send'>;
}

/**
 * Tells clients of Sentinel when there is another master. A client asks one Sentinel for the master and can listen to all, so the
 * nodes share the names for which they were asked.
 */
export class MasterWatch {
  readonly role: 'mixed' | 'sentinel';
  /** Names by which clients call the master, and when this node last sent them to the others. */
  readonly #names = new Map<string, number>([[usualName, Number.NEGATIVE_INFINITY]]);
  readonly #server: () => Watched;
  readonly #clock: Clock;
  #master: Place | undefined;
  #stop: (() => void) | undefined;

  constructor(server: () => Watched, role: RespRole, clock: Clock) {
    this.#server = server;
    this.role = role === 'sentinel' ? role : 'mixed';
    this.#clock = clock;
  }

  get names(): readonly string[] {
    return [...this.#names.keys()];
  }

  /** A client of this node has asked for this name. */
  learn(name: string): void {
    this.receive(name);
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#names.get(name) ?? nowMs) < shareMs) return;
    this.#names.set(name, nowMs);
    this.#server().relay.send({ topic: RelayTopic.masterName, parts: [Buffer.from(this.role), Buffer.from(name)] });
  }

  /** A client of any node has asked for this name. */
  receive(name: string): void {
    const fits = this.#names.size < maxNames && name.length <= maxNameLength;
    if (fits && !this.#names.has(name)) this.#names.set(name, Number.NEGATIVE_INFINITY);
    this.start();
  }

  /** Reports each change of the master from now on. */
  start(): void {
    this.#master ??= watchedBy(this.#server(), this.role)[0];
    this.#stop ??= this.#clock.every(pollIntervalMs, () => this.#poll());
  }

  close(): void {
    this.#stop?.();
    this.#stop = () => {};
  }

  #poll(): void {
    const server = this.#server();
    // During an election, this node would name itself, and soon afterwards another node.
    if (server.status().leader === undefined) return;
    const [next] = watchedBy(server, this.role);
    const last = this.#master!;
    if (next.host === last.host && next.port === last.port) return;
    this.#master = next;
    for (const name of this.names) {
      const message = Buffer.from(`${name} ${last.host} ${last.port} ${next.host} ${next.port}`);
      server.subscriptions.deliver('channel', Buffer.from(switchChannel), message, this.role);
    }
  }
}
