import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Node } from './harness.ts';

/** Clients that write increasing numbers, and record which writes were acknowledged. */
export class Load {
  readonly #nodes: readonly Node[];
  /** Key -> the last acknowledged number, and the last sent one. */
  readonly #keys = new Map<string, { acknowledged: number; sent: number }>();
  readonly #clients: Promise<void>[] = [];
  readonly #pauseMs: number;
  #isStopped = false;
  acknowledged = 0;

  /** `prefix` makes the keys of several loads different. `pauseMs` before each write leaves a starting node CPU time. */
  constructor(nodes: readonly Node[], clients: number, prefix = 'load', pauseMs = 0) {
    this.#pauseMs = pauseMs;
    this.#nodes = nodes;
    for (let i = 0; i < clients; i++) this.#clients.push(this.#client(`${prefix}-${i}`, i));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /**
   * Reads every key on every node. A read must not return less than the last number acknowledged before it started, or
   * more than the last number sent before it ended.
   */
  async checkEveryRead(nodes: readonly Node[]): Promise<void> {
    for (const [key, state] of this.#keys) {
      for (const node of nodes) {
        const least = state.acknowledged;
        const read = await node.get(key);
        assert.equal(read.status, 200, `${key} on ${node.name}: ${read.text}`);
        const value = Number(read.text);
        assert.ok(value >= least, `${key} on ${node.name} is ${value}, but ${least} was acknowledged`);
        assert.ok(value <= state.sent, `${key} on ${node.name} is ${value}, but only ${state.sent} was sent`);
      }
    }
  }

  async #client(key: string, number: number): Promise<void> {
    const state = { acknowledged: 0, sent: 0 };
    this.#keys.set(key, state);
    for (let turn = number; !this.#isStopped; turn++) {
      if (this.#pauseMs > 0) await pause(this.#pauseMs);
      const node = this.#nodes[turn % this.#nodes.length]!;
      const value = ++state.sent;
      try {
        const answer = await node.set(key, String(value));
        if (answer.status !== 200) continue;
        state.acknowledged = value;
        this.acknowledged++;
      } catch {
        // The node is down. The write may have been applied or not.
        await new Promise((resolve) => setImmediate(resolve));
      }
    }
  }
}
