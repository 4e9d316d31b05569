import type { Clock } from '@dcache/base';
import type { Subscriptions } from './subscriptions.js';
import { type Place, places, type Topology } from './topology.js';

/** The name in most examples. Some clients look for their name in the list of all masters. */
export const usualName = 'mymaster';
/** Interval at which a new master is noticed while clients may want to know, in milliseconds. An idle node is awake then anyway. */
const lookMs = 400;
/** Maximum number of remembered names. */
const maxNames = 1_000;

/** Tells clients of Sentinel when there is another master. */
export class MasterWatch {
  /** Names by which clients call the master. */
  readonly names: Set<string> = new Set([usualName]);
  readonly #server: () => Topology & { readonly subscriptions: Subscriptions };
  readonly #clock: Clock;
  #master: Place | undefined;
  #stop: (() => void) | undefined;

  constructor(server: () => Topology & { readonly subscriptions: Subscriptions }, clock: Clock) {
    this.#server = server;
    this.#clock = clock;
  }

  /** Remembers a name, and reports each change of the master from now on. */
  learn(name: string): void {
    if (this.names.size < maxNames) this.names.add(name);
    this.#master ??= places(this.#server())[0];
    this.#stop ??= this.#clock.every(lookMs, () => this.#look());
  }

  close(): void {
    this.#stop?.();
    this.#stop = undefined;
  }

  #look(): void {
    const server = this.#server();
    const [next] = places(server);
    const last = this.#master!;
    if (next.host === last.host && next.port === last.port) return;
    this.#master = next;
    for (const name of this.names) {
      const message = `${name} ${last.host} ${last.port} ${next.host} ${next.port}`;
      server.subscriptions.deliver('channel', Buffer.from('+switch-master'), Buffer.from(message));
    }
  }
}
