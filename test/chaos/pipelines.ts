import { setTimeout as sleep } from 'node:timers/promises';
import { faultOfReplies, faultOfValues, orderedPipeline } from '@dcache/sim';
import { RespWire } from '../integration/resp-wire.js';
import type { Machine } from './machine.js';

/** Longer than a node takes for all parts of a pipeline. */
const patienceMs = 20_000;

/** Sends pipelines through each node, while another node reads their keys. */
export class Pipelines {
  count = 0;
  readonly #machines: readonly Machine[];
  readonly #clients: Promise<void>[] = [];
  readonly #wires = new Set<RespWire>();
  readonly #lossesMs: number[] = [];
  readonly #faults: { readonly message: string; readonly sinceMs: number }[] = [];
  #isStopped = false;

  constructor(machines: readonly Machine[]) {
    this.#machines = machines;
  }

  start(): void {
    for (const at of this.#machines.keys()) this.#clients.push(this.#work(at));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const wire of this.#wires) wire.close();
    await Promise.all(this.#clients);
  }

  /** Call it when the cluster has lost its data. A pipeline of that time has lost its first writes. */
  lose(): void {
    this.#lossesMs.push(performance.now());
  }

  /** Returns the first fault. */
  judge(): string | undefined {
    const isNearLoss = (sinceMs: number): boolean =>
      this.#lossesMs.some((ms) => Math.abs(ms - sinceMs) < 2 * patienceMs);
    return this.#faults.find(({ sinceMs }) => !isNearLoss(sinceMs))?.message;
  }

  async #work(at: number): Promise<void> {
    const machines = this.#machines;
    while (!this.#isStopped) {
      const pipeline = orderedPipeline(`pipeline${++this.count}`);
      const reader = machines[(at + 1 + (this.count % 2)) % machines.length]!;
      const sinceMs = performance.now();
      const look = async (): Promise<string | undefined> => {
        const [reply] = await this.#send(reader, [['MGET', ...pipeline.keys]]);
        if (!reply!.startsWith('*')) return undefined;
        const values = [...reply!.matchAll(/\$(?:-1|\d+\r\n(.*))\r\n/g)].map(([, value]) => value);
        return faultOfValues(pipeline, values);
      };
      const [replies, during] = await Promise.all([this.#send(machines[at]!, pipeline.commands), sleep(2).then(look)]);
      const message = faultOfReplies(pipeline, replies) ?? during ?? (await look());
      if (message !== undefined) this.#faults.push({ message, sinceMs });
      await sleep(100);
    }
  }

  async #send(machine: Machine, commands: readonly (readonly string[])[]): Promise<string[]> {
    if (this.#isStopped || machine.isClosing) return ['(closed)'];
    const [host, port] = machine.rpcAddress.split(':');
    const wire = new RespWire(Number(port), host);
    const timer = setTimeout(() => wire.close(), patienceMs);
    this.#wires.add(wire);
    const replies = await wire.pipeline(commands);
    clearTimeout(timer);
    this.#wires.delete(wire);
    wire.close();
    return replies;
  }
}
