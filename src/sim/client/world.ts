import { setImmediate as turn } from 'node:timers/promises';
import { SeededRandom } from '#base';
import { Scheduler } from '../scheduler.ts';
import { Application } from './application.ts';
import { ModelCluster } from './cluster.ts';
import { Host } from './host.ts';
import { addressOf, serve } from './service.ts';
import { Bottleneck, socketPair } from './wire.ts';

export const sessionTtlMs = 15_000;

/** One application, a model of its cluster, and the network between them. */
export class World {
  readonly scheduler: Scheduler;
  readonly cluster: ModelCluster;
  readonly uplink: Bottleneck;
  readonly downlink: Bottleneck;
  readonly host: Host;
  readonly application: Application;

  constructor(seed: number) {
    const scheduler = new Scheduler(new SeededRandom(seed));
    const cluster = new ModelCluster(scheduler, scheduler.pick([3, 3, 5]));
    const servers = cluster.nodes.map((node) => serve(scheduler, cluster, node));
    this.scheduler = scheduler;
    this.cluster = cluster;
    this.uplink = new Bottleneck(scheduler);
    this.downlink = new Bottleneck(scheduler);
    this.host = new Host(scheduler, (port) => {
      const { delayMs, process } = cluster.nodes[port - 1]!;
      const up = { bottleneck: this.uplink, delayMs, receiver: process };
      const down = { bottleneck: this.downlink, delayMs, receiver: this.host.sockets };
      const [client, server] = socketPair(scheduler, up, down);
      scheduler.after(3 * delayMs, () => process.pass(() => servers[port - 1]!.accept(server)));
      return client;
    });
    const address = cluster.nodes.map(addressOf);
    this.application = new Application(scheduler, { address, sessionTtlMs, discover: scheduler.chance(0.8) });
  }

  /** Lets `ms` pass, or less if `isDone` returns true. All promises continue between two events. */
  async pass(ms: number, isDone = (): boolean => false): Promise<void> {
    const endMs = this.scheduler.nowMs + ms;
    do await turn();
    while (!isDone() && this.scheduler.step(endMs));
  }

  /** Lets time pass until `calls` have ended, but at most a minute. */
  async finish(...calls: readonly Promise<unknown>[]): Promise<void> {
    let isDone = false;
    void Promise.all(calls).then(() => {
      isDone = true;
    });
    await this.pass(60_000, () => isDone);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms, resolve));
  }

  /** Calls `call` at random times for `ms`, on average `perSecond` times a second. */
  async load(ms: number, perSecond: number, call: () => unknown): Promise<void> {
    const endMs = this.scheduler.nowMs + ms;
    while (this.scheduler.nowMs < endMs) {
      call();
      await this.pass(this.scheduler.between(0, 2_000 / perSecond));
    }
  }

  /** Connects to all nodes, and opens a session. */
  async warmUp(): Promise<void> {
    await this.finish(this.application.increment('first'));
    for (let count = 0; count < 2 * this.cluster.nodes.length; count++)
      await this.finish(this.application.read('first'));
  }

  async close(): Promise<void> {
    await this.finish(this.application.client.close());
    await this.pass(100);
    this.host.restore();
  }
}
